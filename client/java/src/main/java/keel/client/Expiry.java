package keel.client;

import java.time.Duration;
import java.time.Instant;
import keel.client.errors.KeelException;
import keel.client.internal.Time;
import keel.client.internal.api.PutRequest;

/**
 * Says when the cluster deletes a key. Give a key a TTL if it should outlive your program, and a
 * lease if it should vanish with it.
 */
public final class Expiry {
  private static final Expiry NEVER = new Expiry(0, 0, 0);

  private final long ttlMs;
  private final long deadlineMs;
  private final long lease;

  Expiry(long ttlMs, long deadlineMs, long lease) {
    this.ttlMs = ttlMs;
    this.deadlineMs = deadlineMs;
    this.lease = lease;
  }

  /** The key stays until it is deleted. */
  public static Expiry never() {
    return NEVER;
  }

  /** The key is deleted this long after the write, by the cluster's clock. */
  public static Expiry after(Duration ttl) {
    return new Expiry(toPositiveMs("TTL", ttl), 0, 0);
  }

  /** The key is deleted at this time, or at once if it has passed. */
  public static Expiry at(Instant deadline) {
    return new Expiry(0, Math.max(1, deadline.toEpochMilli()), 0);
  }

  /** The key is deleted when the lease ends. */
  public static Expiry with(Lease lease) {
    return withLease(lease.id());
  }

  /** The key is deleted when the lease with this id ends, which another program may hold. */
  public static Expiry withLease(long id) {
    return new Expiry(0, 0, id);
  }

  static Duration checkPositive(String name, Duration duration) {
    if (duration.isNegative() || duration.isZero()) {
      throw new KeelException.InvalidArgument(
          "invalid " + name + " " + duration + ": want a positive duration");
    }
    return duration;
  }

  static long toPositiveMs(String name, Duration duration) {
    return Math.max(1, Time.toUs(checkPositive(name, duration)) / 1000);
  }

  boolean hasDeadline() {
    return ttlMs != 0 || deadlineMs != 0;
  }

  long lease() {
    return lease;
  }

  PutRequest.Builder newPut() {
    return PutRequest.newBuilder().setTtlMs(ttlMs).setExpiresAtMs(deadlineMs).setLease(lease);
  }
}
