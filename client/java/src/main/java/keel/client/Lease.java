package keel.client;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import keel.client.errors.KeelException;
import keel.client.internal.HomeCluster;
import keel.client.internal.KeyMonitor;
import keel.client.internal.Renewer;
import keel.client.internal.Request;
import keel.client.internal.Rpc;
import keel.client.internal.Time;
import keel.client.internal.etcdserverpb.LeaseGrantRequest;
import keel.client.internal.etcdserverpb.LeaseGrantResponse;
import keel.client.internal.etcdserverpb.LeaseRevokeRequest;
import keel.client.internal.etcdserverpb.ResponseHeader;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A lease that the client renews until you close it. The cluster deletes its keys when it is
 * closed, or when its time to live has passed without a renewal. It is thread-safe.
 *
 * @see Expiry#with
 */
public final class Lease implements AutoCloseable {
  private static final Logger LOG = LoggerFactory.getLogger(Lease.class);
  private static final int GRANTS_MAX = 3;

  private final Caller caller;
  private final long id;
  private final Duration ttl;
  private final HomeCluster home;
  private final Renewer renewer;
  private final AtomicBoolean isClosed = new AtomicBoolean();
  private CompletableFuture<byte[]> revocation;

  private Lease(Caller caller, LeaseGrantResponse grant, long requestedUs) {
    this.caller = caller;
    this.id = grant.getID();
    this.ttl = Duration.ofSeconds(grant.getTTL());
    this.home = new HomeCluster(grant.getHeader().getClusterId());
    this.renewer = new Renewer(caller.dispatcher(), home, id, grant.getTTL(), requestedUs);
  }

  private Lease start() {
    caller.leases().add(this);
    renewer
        .end()
        .thenAccept(
            reason -> {
              if (isLoss(reason)) {
                caller.leases().remove(this);
              }
            });
    renewer.start();
    return this;
  }

  private static boolean isLoss(KeelException reason) {
    return reason instanceof KeelException.LeaseNotFound
        || reason instanceof KeelException.ClusterChanged;
  }

  static Lease grant(Caller caller, Duration ttl) {
    long seconds = (Time.toUs(Expiry.checkPositive("TTL", ttl)) + 999_999) / 1_000_000;
    var message = LeaseGrantRequest.newBuilder().setTTL(seconds).build();
    // A repetition leaves only an unused lease, which expires.
    var request = new Request(Rpc.GRANT, Request.Kind.REPEATABLE_WRITE, message);
    for (int grants = 1; ; grants++) {
      long requestedUs = Time.nowUs();
      LeaseGrantResponse reply = caller.call(Operation.of(request, LeaseGrantResponse.parser()));
      // A grant that has waited for an election may leave no time for the first renewal.
      boolean isFresh = Time.nowUs() - requestedUs < TimeUnit.SECONDS.toMicros(reply.getTTL()) / 2;
      if (isFresh || grants == GRANTS_MAX) {
        return new Lease(caller, reply, requestedUs).start();
      }
    }
  }

  /** Returns the id by which the cluster knows the lease. */
  public long id() {
    return id;
  }

  /** Returns the time to live that the cluster has granted, which may exceed the requested one. */
  public Duration ttl() {
    return ttl;
  }

  /** Returns false once the lease is closed or may have expired. It never becomes true again. */
  public boolean isAlive() {
    return renewer.isAlive();
  }

  /**
   * Returns a future that completes with the reason when the lease is lost: it has expired, was not
   * renewed in time, its cluster was restored, or its client was closed. After {@link #close} it
   * never completes.
   */
  public CompletableFuture<KeelException> onLost() {
    var lost = new CompletableFuture<KeelException>();
    renewer
        .end()
        .thenAccept(
            reason -> {
              if (!isClosed.get() || isLoss(reason)) {
                caller.threads().runBlocking(() -> lost.complete(reason));
              }
            });
    return lost;
  }

  /**
   * Revokes the lease, and waits for that at most for its time to live or the client's timeout. It
   * throws nothing, because a lease that cannot be revoked expires by itself.
   */
  @Override
  public void close() {
    if (isClosed.getAndSet(true)) {
      return;
    }
    boolean wasAlive = isAlive();
    // The call goes on even if this thread is interrupted, so that a lock is released in any case.
    var revoked = revoke();
    try {
      if (wasAlive) {
        Caller.await(revoked);
      }
    } catch (KeelException.LeaseNotFound | KeelException.Interrupted e) {
      LOG.debug("Lease {} is not revoked yet, or was gone: {}", Long.toHexString(id), e.toString());
    } catch (KeelException e) {
      LOG.warn("Lease {} was not revoked, and will expire: {}", Long.toHexString(id), e.toString());
    }
  }

  /** Throws if the reply comes from a cluster in which the lease is void. */
  void checkCluster(ResponseHeader reply) {
    KeelException changed = home.checkLease(reply);
    if (changed != null) {
      throw changed;
    }
  }

  /** Makes the lease count as lost, and revokes it, when this key is gone. */
  void endWith(Key key, long createRevision) {
    Runnable lose =
        () -> {
          renewer.fail(
              new KeelException.LeaseNotFound(
                  "the holder's key \"" + key + "\" was deleted: acquire it again"));
          revoke();
        };
    var monitor =
        new KeyMonitor(
            caller.dispatcher(), Key.encode(key), createRevision, home, renewer::fail, lose);
    monitor.start();
    renewer.end().thenRun(monitor::stop);
  }

  /** Stops the renewals and starts the revocation, unless that has been done. */
  synchronized CompletableFuture<byte[]> revoke() {
    if (revocation == null) {
      renewer.stop();
      var message = LeaseRevokeRequest.newBuilder().setID(id).build();
      var request = new Request(Rpc.REVOKE, Request.Kind.REPEATABLE_WRITE, message);
      long timeoutUs = Math.min(caller.timeoutUs(), Time.toUs(ttl));
      revocation = caller.dispatcher().submit(request, timeoutUs).reply();
      revocation.whenComplete((reply, error) -> caller.leases().remove(this));
    }
    return revocation;
  }
}
