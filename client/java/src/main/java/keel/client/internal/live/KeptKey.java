package keel.client.internal.live;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import java.util.function.LongFunction;
import keel.client.Event;
import keel.client.Expiry;
import keel.client.KeelClient;
import keel.client.Lease;
import keel.client.Range;
import keel.client.Watch;
import keel.client.WatchOptions;
import keel.client.errors.KeelException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Keeps one key in the cluster while the process lives. It puts the key with a lease, and again
 * when the lease is lost, the key is deleted, or the value changes. It is thread-safe.
 */
public final class KeptKey implements AutoCloseable {
  private static final Logger LOG = LoggerFactory.getLogger(KeptKey.class);
  private static final Duration TTL = Duration.ofSeconds(10);
  // This also limits the time for which a close waits for the revocation.
  private static final Duration CALL_TIMEOUT = Duration.ofSeconds(3);
  private static final Duration HEALTH_INTERVAL = Duration.ofSeconds(3);
  private static final Duration HEALTH_TIMEOUT = Duration.ofSeconds(5);
  private static final Duration DENIED_PAUSE = Duration.ofSeconds(30);

  /** The health function chooses between these. Null withdraws the key. */
  public record Values(String healthy, String unhealthy) {}

  private final KeelClient keel;
  private final String subject;
  private final LongFunction<String> keyOfLease;
  private final BooleanSupplier health;
  private final Worker worker;
  private final CompletableFuture<KeelException> firstPut = new CompletableFuture<>();
  private volatile Values values;
  private volatile boolean wasPut;

  // Only the worker uses the following fields. The key may still hang on an earlier lease.
  private Lease lease;
  private Lease leaseOfKey;
  private boolean hasWarned;
  private FutureTask<Boolean> healthCall;
  private boolean hasHealthFailed;

  /** The key's name may depend on the id of its lease. {@code health} may be null. */
  public KeptKey(
      KeelClient keel,
      String subject,
      LongFunction<String> keyOfLease,
      Values values,
      BooleanSupplier health) {
    this.health = health;
    this.keel = keel.withTimeout(CALL_TIMEOUT);
    this.subject = subject;
    this.keyOfLease = keyOfLease;
    this.values = values;
    worker = new Worker(subject);
    worker.start("keel-key", this::runRound, this::revoke);
  }

  /** Changes the values in the background. */
  public void set(Values next) {
    if (!next.equals(values)) {
      values = next;
      worker.wake();
    }
  }

  /** Waits a limited time for the first put, and throws if the cluster has refused it. */
  public void awaitFirstPut(Duration limit) {
    KeelException refusal = null;
    try {
      refusal = firstPut.get(limit.toMillis(), TimeUnit.MILLISECONDS);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      refusal = new KeelException.Interrupted("the thread was interrupted");
    } catch (ExecutionException | TimeoutException e) {
      LOG.debug("The first put of {} is late", subject);
    }
    if (refusal != null) {
      throw (KeelException) refusal.fillInStackTrace();
    }
  }

  /** Returns whether a put has succeeded. */
  public boolean wasPut() {
    return wasPut;
  }

  /** Revokes the lease, and so deletes the key. */
  @Override
  public void close() {
    worker.close();
  }

  private void runRound() {
    worker.clearWakeups();
    // The values come first, so that a new version never gets the health of the old one.
    Values known = values;
    String written = choose(known);
    if (written == null) {
      withdraw();
      firstPut.complete(null);
      worker.await(HEALTH_INTERVAL);
      return;
    }
    long revision;
    try {
      revision = put(written);
    } catch (KeelException.LeaseNotFound e) {
      lease = null;
      return;
    } catch (KeelException.Denied | KeelException.InvalidArgument | KeelException.Unsupported e) {
      firstPut.complete(e);
      if (!hasWarned) {
        LOG.warn("The cluster refuses {}: {}", subject, e.getMessage());
      }
      hasWarned = true;
      worker.await(DENIED_PAUSE);
      return;
    }
    wasPut = true;
    firstPut.complete(null);
    worker.noteSuccess();
    awaitLoss(known, written, revision);
  }

  private String choose(Values known) {
    return health == null || isHealthy() ? known.healthy() : known.unhealthy();
  }

  /** A function that hangs counts as false, and is not called again until it has returned. */
  private boolean isHealthy() {
    if (healthCall != null && !healthCall.isDone()) {
      return false;
    }
    healthCall = new FutureTask<>(health::getAsBoolean);
    var thread = new Thread(healthCall, "keel-health");
    thread.setDaemon(true);
    thread.start();
    try {
      boolean is = healthCall.get(HEALTH_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS);
      hasHealthFailed = false;
      return is;
    } catch (InterruptedException e) {
      throw new KeelException.Interrupted("the thread was interrupted");
    } catch (ExecutionException | TimeoutException e) {
      if (!hasHealthFailed) {
        LOG.warn("The health function of {} has failed", subject, e);
      }
      hasHealthFailed = true;
      return false;
    }
  }

  private long put(String written) {
    if (lease == null || !lease.isAlive()) {
      lease = keel.lease(TTL);
      lease.onLost().thenRun(worker::wake);
    }
    long revision = keel.put(keyOfLease.apply(lease.id()), written, Expiry.with(lease));
    // The cluster may still have the lost lease, and an earlier revocation would delete the key.
    if (leaseOfKey != null && leaseOfKey != lease) {
      leaseOfKey.close();
    }
    leaseOfKey = lease;
    return revision;
  }

  /** Returns when the key must be put again. */
  private void awaitLoss(Values known, String written, long revision) {
    var isGone = new CompletableFuture<Void>();
    isGone.thenRun(worker::wake);
    try (Watch<Event> watch = watchKey(revision)) {
      if (watch != null) {
        watch
            .listen(
                event -> {
                  if (event.type() == Event.Type.DELETE) {
                    isGone.complete(null);
                  }
                })
            .whenComplete((unused, error) -> isGone.complete(null));
      }
      while (!isGone.isDone() && lease.isAlive() && known.equals(values)) {
        if (!worker.await(HEALTH_INTERVAL) && !written.equals(choose(known))) {
          return;
        }
      }
    }
  }

  /** Returns null if the user may write the key, but not read it. */
  private Watch<Event> watchKey(long revision) {
    try {
      return keel.watch(
          Range.key(keyOfLease.apply(lease.id())), WatchOptions.fromRevision(revision + 1));
    } catch (KeelException.Denied e) {
      return null;
    }
  }

  private void revoke() {
    firstPut.complete(new KeelException.Closed("the client is closed"));
    withdraw();
  }

  private void withdraw() {
    if (leaseOfKey != null) {
      leaseOfKey.close();
    }
    if (lease != null) {
      lease.close();
    }
    lease = null;
    leaseOfKey = null;
  }
}
