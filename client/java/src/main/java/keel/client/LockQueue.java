package keel.client;

import com.google.protobuf.ByteString;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.Optional;
import java.util.concurrent.locks.LockSupport;
import keel.client.errors.KeelException;
import keel.client.internal.Errors;
import keel.client.internal.Time;
import keel.client.internal.etcdserverpb.RangeRequest;

/**
 * The queue of a lock or an election. Each client puts a key with a lease of its own, and the
 * oldest key wins. A client leaves the queue by revoking its lease.
 */
final class LockQueue {
  // A waiting client watches only the key before its own, so it checks its own key this often.
  private static final long CHECK_INTERVAL_US = 3_000_000;
  static final Duration LOGIN_PAUSE = Duration.ofMillis(500);

  private final Caller caller;
  private final CharSequence name;
  private final Lease lease;
  private final Key key;

  /** The first place in a queue. The revision is that at which the key was created. */
  record Turn(Key key, long revision, Lease lease) {}

  private LockQueue(Caller caller, CharSequence name, Lease lease) {
    this.caller = caller;
    this.name = name;
    this.lease = lease;
    this.key =
        new Key(
            prefixOf(caller, name).concat(ByteString.copyFromUtf8(Long.toHexString(lease.id()))));
  }

  /** Waits for the first place, and returns nothing if the time passes. */
  static Optional<Turn> acquire(
      Caller caller, CharSequence name, Object value, Duration ttl, long waitUs) {
    long deadlineUs = Time.nowUs() + waitUs;
    Key.encode(name);
    byte[] bytes = caller.values().encode(value).toByteArray();
    Optional<Turn> turn = Optional.empty();
    do {
      Lease lease = Lease.grant(caller, ttl);
      try {
        var queue = new LockQueue(caller, name, lease);
        turn = queue.awaitTurn(queue.join(bytes), deadlineUs);
      } catch (KeelException.LeaseNotFound | KeelException.ClusterChanged e) {
        // A client that has lost its lease while waiting has held nothing, so it queues again.
      } catch (KeelException.Denied e) {
        throw explainDenial(caller, name, e);
      } finally {
        if (turn.isEmpty()) {
          lease.close();
        }
      }
    } while (turn.isEmpty() && Time.nowUs() < deadlineUs);
    return turn;
  }

  static Range rangeOf(Caller caller, CharSequence name) {
    return Range.prefix(new Key(prefixOf(caller, name)));
  }

  /** Returns the request for the key in the first place. */
  static RangeRequest firstOf(Caller caller, CharSequence name) {
    return byAge(caller, name).setSortOrder(RangeRequest.SortOrder.ASCEND).build();
  }

  private static RangeRequest.Builder byAge(Caller caller, CharSequence name) {
    return rangeOf(caller, name).limit(1).toRequest().toBuilder()
        .setSortTarget(RangeRequest.SortTarget.CREATE);
  }

  private static ByteString prefixOf(Caller caller, CharSequence name) {
    // This charset maps each byte to one character, so it keeps names that are not UTF-8.
    String queue = Key.encode(name).toString(StandardCharsets.ISO_8859_1);
    if (!caller.etcdLocks()) {
      // The only "@" marks the end of the name, so no queue contains another.
      queue = "__keel/locks/" + queue.replace("%", "%25").replace("@", "%40") + "/@";
    }
    return ByteString.copyFrom(queue + "/", StandardCharsets.ISO_8859_1);
  }

  /** If the user lacks a permission, returns an error that says which one. */
  static KeelException explainDenial(Caller caller, CharSequence name, KeelException error) {
    if (!Errors.isMissingPermission(error)) {
      return error;
    }
    return new KeelException.Denied(
        error.getMessage()
            + ": this lock or election has its keys under \""
            + new Key(prefixOf(caller, name))
            + "\": grant the user's role readwrite on that prefix or a shorter one",
        error);
  }

  private long join(byte[] value) {
    Txn txn =
        Txn.when(Condition.missing(key))
            .then(Op.put(key, value, Expiry.with(lease)))
            .otherwise(Op.get(key));
    TxnResult result = caller.call(Operation.commit(caller.values(), txn).repeatable());
    return result.succeeded() ? result.revision() : result.get(0).orElseThrow().createRevision();
  }

  private Optional<Turn> awaitTurn(long revision, long deadlineUs) {
    RangeRequest previous =
        byAge(caller, name)
            .setSortOrder(RangeRequest.SortOrder.DESCEND)
            .setMaxCreateRevision(revision - 1)
            .setKeysOnly(true)
            .build();
    Txn poll = Txn.of(Op.read(previous), Op.get(key));
    while (true) {
      TxnResult seen;
      try {
        seen = caller.call(Operation.commit(caller.values(), poll));
      } catch (KeelException.Denied e) {
        // Somebody else's wrong passwords must not cost a waiter its place.
        if (!Errors.isUncheckedLogin(e) || !lease.isAlive() || Time.nowUs() >= deadlineUs) {
          throw e;
        }
        LockSupport.parkNanos(LOGIN_PAUSE.toNanos());
        continue;
      }
      lease.checkCluster(seen.reply.getHeader());
      if (!lease.isAlive()
          || seen.get(1).filter(own -> own.createRevision() == revision).isEmpty()) {
        throw new KeelException.LeaseNotFound("the lease was lost while waiting");
      }
      if (seen.get(0).isEmpty()) {
        lease.endWith(key, revision);
        return Optional.of(new Turn(key, revision, lease));
      }
      long leftUs = deadlineUs - Time.nowUs();
      if (leftUs <= 0) {
        return Optional.empty();
      }
      awaitChange(seen.get(0).get(), seen.revision(), Math.min(leftUs, CHECK_INTERVAL_US));
    }
  }

  private void awaitChange(KeyValue previous, long seenRevision, long waitUs) {
    var options = WatchOptions.fromRevision(seenRevision + 1);
    Caller hurried = caller.withTimeoutUs(waitUs);
    try (Watch<Event> watch = EventSource.open(hurried, Range.key(previous.binaryKey()), options)) {
      watch.poll(Duration.of(waitUs, ChronoUnit.MICROS));
    } catch (KeelException.Compacted | KeelException.ClusterChanged | KeelException.Unavailable e) {
      // The caller looks at the queue again, which works even if no stream is left for a watch.
    }
  }
}
