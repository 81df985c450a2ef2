package keel.client;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import keel.client.errors.KeelException;
import keel.client.internal.Errors;
import keel.client.internal.Time;
import keel.client.internal.etcdserverpb.RangeRequest;
import keel.client.internal.etcdserverpb.RangeResponse;

/** Fills a {@link Watch} with the leaders of an election, on a thread of its own. */
final class LeaderSource {
  private static final Duration FOREVER = Duration.ofSeconds(Long.MAX_VALUE);

  private final Caller caller;
  private final CharSequence election;
  private final RangeRequest first;
  private final Watch<KeyValue> leaders;
  private long reportedRevision;
  private long reportedLease;

  private LeaderSource(Caller caller, CharSequence election) {
    // Like any watch, this one outlasts an outage.
    this.caller = caller.withTimeoutUs(Time.FOREVER_US);
    this.election = election;
    this.first = LockQueue.firstOf(caller, election);
    this.leaders = new Watch<>(caller.threads());
  }

  static Watch<KeyValue> open(Caller caller, CharSequence election) {
    var source = new LeaderSource(caller, election);
    CompletableFuture<Void> running = caller.startBlocking(source::run, unused -> {});
    source.leaders.onClose(() -> running.cancel(true));
    return source.leaders;
  }

  private Void run() {
    while (true) {
      try {
        reportAndAwaitChange();
      } catch (KeelException.Compacted | KeelException.ClusterChanged e) {
        // The next read returns the current leader.
      } catch (KeelException e) {
        if (!Errors.isUncheckedLogin(e)) {
          leaders.fail(LockQueue.explainDenial(caller, election, e));
          return null;
        }
        LockSupport.parkNanos(LockQueue.LOGIN_PAUSE.toNanos());
      }
    }
  }

  private void reportAndAwaitChange() {
    var room = new CompletableFuture<Void>();
    if (!leaders.hasRoom(() -> room.complete(null))) {
      Caller.await(room);
    }
    RangeResponse found = caller.call(Operation.range(first));
    Range changing = LockQueue.rangeOf(caller, election);
    if (found.getKvsCount() > 0) {
      var leader = new KeyValue(found.getKvs(0), caller.values());
      changing = Range.key(leader.binaryKey());
      // A restored cluster may use a revision again.
      long lease = found.getKvs(0).getLease();
      if (leader.modRevision() != reportedRevision || lease != reportedLease) {
        reportedLease = lease;
        reportedRevision = leader.modRevision();
        leaders.add(leader, found.getSerializedSize() + EventSource.OVERHEAD_BYTES);
      }
    }
    var options = WatchOptions.fromRevision(found.getHeader().getRevision() + 1);
    try (Watch<Event> changes = EventSource.open(caller, changing, options)) {
      changes.poll(FOREVER);
    }
  }
}
