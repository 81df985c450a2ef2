package keel.client.internal;

import com.google.protobuf.MessageLite;
import keel.client.internal.api.ClaimRequest;

/** An encoded request, with the rules for sending it. */
public record Request(Rpc rpc, Kind kind, byte[] bytes) {
  /** Encodes the message. */
  public Request(Rpc rpc, Kind kind, MessageLite message) {
    this(rpc, kind, message.toByteArray());
  }

  /** Returns how long the member may wait for a task, in an attempt that starts at this age. */
  private long waitUs(long ageUs) {
    return kind == Kind.CLAIM ? Math.max(0, toClaim().getWaitMs() - ageUs / 1000) * 1000 : 0;
  }

  /**
   * Returns the bytes for such an attempt. A repeated claim waits only for the rest of its time.
   */
  byte[] bytesAt(long ageUs) {
    return kind == Kind.CLAIM
        ? toClaim().toBuilder().setWaitMs(waitUs(ageUs) / 1000).build().toByteArray()
        : bytes;
  }

  private ClaimRequest toClaim() {
    return Rpc.parse(ClaimRequest.parser(), bytes);
  }

  /** Decides where a request goes, and whether it may be repeated and hedged. */
  public enum Kind {
    /** A read of single keys. */
    READ,
    /** A read that may take long, so that a late reply is no reason to hedge it. */
    SCAN,
    /** A login. */
    LOGIN,
    /** The renewal of a lease. It changes no data, so it is repeated like a read. */
    RENEWAL,
    /** Opens a session. A repetition leaves an unused session, which is too much for a hedge. */
    OPEN,
    /** Waits for a task. A repetition may leave a task claimed, which is too much for a hedge. */
    CLAIM,
    /** A write that must take effect only once. */
    WRITE,
    /** A write that also reads ranges, and may take long. */
    LONG_WRITE,
    /** A write whose repetition does no harm, even in a new session. */
    REPEATABLE_WRITE;

    boolean writes() {
      return this == WRITE || this == LONG_WRITE || this == REPEATABLE_WRITE;
    }

    boolean prefersLeader() {
      return this != READ && this != SCAN && this != LOGIN;
    }

    boolean isShort() {
      return this != SCAN && this != OPEN && this != CLAIM && this != LONG_WRITE;
    }
  }
}
