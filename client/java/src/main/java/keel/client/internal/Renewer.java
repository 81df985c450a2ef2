package keel.client.internal;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import keel.client.errors.KeelException;
import keel.client.internal.etcdserverpb.LeaseKeepAliveRequest;
import keel.client.internal.etcdserverpb.LeaseKeepAliveResponse;

/**
 * Renews one lease after each third of its time to live, and notices when it may have expired. Any
 * thread may call the public methods.
 */
public final class Renewer implements Dispatcher.Task {
  private static final long RETRY_US = 200_000;

  private final Dispatcher dispatcher;
  private final Request request;
  private final HomeCluster home;
  private final long ttlUs;
  private final CompletableFuture<KeelException> end = new CompletableFuture<>();
  // Before this time the lease cannot expire.
  private volatile long certainUntilUs;
  private Future<?> renewalTimer;
  private Future<?> expiryTimer;
  private String lastFailure = "";

  /** Takes over a lease whose grant was requested at {@code requestedUs}. */
  public Renewer(
      Dispatcher dispatcher, HomeCluster home, long id, long ttlSeconds, long requestedUs) {
    this.dispatcher = dispatcher;
    this.home = home;
    this.request =
        new Request(
            Rpc.KEEP_ALIVE,
            Request.Kind.RENEWAL,
            LeaseKeepAliveRequest.newBuilder().setID(id).build());
    this.ttlUs = Math.min(Time.FOREVER_US, TimeUnit.SECONDS.toMicros(ttlSeconds));
    this.certainUntilUs = requestedUs + ttlUs;
  }

  /** Starts the renewals. */
  public void start() {
    Runnable first =
        () -> {
          if (dispatcher.add(this)) {
            scheduleRenewal();
            checkExpiry();
          }
        };
    if (!dispatcher.loop.post(first)) {
      end.complete(Errors.closed());
    }
  }

  /** Stops the renewals. */
  public void stop() {
    var closed = new KeelException.Closed("the lease or its client is closed");
    end.complete(closed);
    dispatcher.loop.post(() -> fail(closed));
  }

  /** Returns whether the lease cannot have expired. */
  public boolean isAlive() {
    return !end.isDone() && Time.nowUs() < certainUntilUs;
  }

  /** Returns the reason why the renewals have ended. The future may complete on the loop. */
  public CompletableFuture<KeelException> end() {
    return end;
  }

  @Override
  public void fail(KeelException error) {
    dispatcher.remove(this);
    if (renewalTimer != null) {
      renewalTimer.cancel(false);
    }
    if (expiryTimer != null) {
      expiryTimer.cancel(false);
    }
    end.complete(error);
  }

  private void scheduleRenewal() {
    long dueUs = certainUntilUs - ttlUs + ttlUs / 3;
    renewalTimer = dispatcher.loop.schedule(dueUs - Time.nowUs(), this::renew);
  }

  private void renew() {
    long sentUs = Time.nowUs();
    dispatcher.submitOwn(
        request,
        ttlUs / 3,
        LeaseKeepAliveResponse.parser(),
        (reply, error) -> onRenewed(sentUs, reply, error));
  }

  private void onRenewed(long sentUs, LeaseKeepAliveResponse reply, KeelException error) {
    if (!isAlive()) {
      // Once isAlive() has been false it stays so. The expiry timer reports the loss.
      return;
    }
    KeelException changed = error == null ? home.checkLease(reply.getHeader()) : null;
    if (changed != null) {
      fail(changed);
    } else if (error == null ? reply.getTTL() <= 0 : error instanceof KeelException.LeaseNotFound) {
      fail(new KeelException.LeaseNotFound("the lease has expired or was revoked"));
    } else if (error != null) {
      lastFailure = "; the last failure: " + error.getMessage();
      renewalTimer =
          dispatcher.loop.schedule(Dispatcher.isTimeout(error) ? 0 : RETRY_US, this::renew);
    } else {
      certainUntilUs = sentUs + ttlUs;
      scheduleRenewal();
    }
  }

  private void checkExpiry() {
    long leftUs = certainUntilUs - Time.nowUs();
    if (leftUs > 0) {
      expiryTimer = dispatcher.loop.schedule(leftUs, this::checkExpiry);
    } else {
      fail(
          new KeelException.LeaseNotFound(
              "the lease was not renewed in time and may have expired" + lastFailure));
    }
  }
}
