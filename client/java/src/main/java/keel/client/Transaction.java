package keel.client;

import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Function;
import keel.client.internal.Time;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;

/**
 * The store as the function of {@link KeelClient#transact} sees it. Reads see one revision and the
 * function's own writes, which have no revisions yet. Writes take effect together at the commit.
 *
 * <p>With a server's defaults, a transaction can write 128 keys and depend on 128 reads, of which a
 * list counts as two. It is valid only while the function runs, and is not thread-safe.
 */
public final class Transaction {
  // The pause after a conflict is random. Its limit doubles each time, up to 128 ms.
  private static final int PAUSE_DOUBLINGS_MAX = 7;
  // A call gets this time even at the end of the timeout, so that conflicts are reported as such,
  // and not as a commit with an unknown outcome.
  private static final long CALL_TIMEOUT_US_MIN = 2_000_000;

  private final Values values;
  private final Workspace workspace;
  private boolean hasEnded;

  private Transaction(Values values, Snapshot snapshot) {
    this.values = values;
    this.workspace = new Workspace(snapshot);
  }

  /** Reads a key. */
  public Optional<KeyValue> get(CharSequence key) {
    return list(Range.key(key)).stream().findFirst();
  }

  /** Reads the value of a key as this type. */
  public <T> Optional<T> get(CharSequence key, Class<T> type) {
    return get(key).map(entry -> entry.value(type));
  }

  /** Reads a range. A put or a delete in the part that it returns is a conflict. */
  public List<KeyValue> list(Range range) {
    if (range.hasRevision()) {
      throw new KeelException.InvalidArgument(
          "a transaction reads at its own revision: use the client to read at another one");
    }
    return workspace().read(range).stream().map(entry -> new KeyValue(entry, values)).toList();
  }

  /** Writes a key. Unlike the client's put, this keeps the key's TTL or lease. */
  public void put(CharSequence key, Object value) {
    workspace().put(Key.encode(key), values.encode(value), null, false);
  }

  /** Writes a key with a new TTL or lease. */
  public void put(CharSequence key, Object value, Expiry expiry) {
    workspace().put(Key.encode(key), values.encode(value), Objects.requireNonNull(expiry), false);
  }

  /**
   * Writes a new key. If it exists, the transaction fails with {@link KeelException.AlreadyExists}.
   */
  public void create(CharSequence key, Object value) {
    create(key, value, Expiry.never());
  }

  /** Writes a new key with a TTL or lease. */
  public void create(CharSequence key, Object value, Expiry expiry) {
    workspace().put(Key.encode(key), values.encode(value), Objects.requireNonNull(expiry), true);
  }

  /** Deletes a key, if it exists. */
  public void delete(CharSequence key) {
    workspace().delete(Key.encode(key));
  }

  /**
   * Adds to a counter without reading it, so that it causes no conflict. Conflicts are possible
   * again if the function changes the counter twice, or reads it or a key that it has numbered.
   */
  public PendingNumber add(CharSequence key, long delta) {
    return add(key, delta, Bounds.NONE);
  }

  /**
   * Adds to a counter. Beyond the bounds the transaction fails with {@link
   * KeelException.OutOfRange}.
   */
  public PendingNumber add(CharSequence key, long delta, Bounds bounds) {
    return workspace().add(Key.encode(key), delta, Objects.requireNonNull(bounds));
  }

  static <T> T run(Caller caller, Function<? super Transaction, T> function) {
    long deadlineUs = Time.nowUs() + caller.timeoutUs();
    long callUsMin = Math.min(caller.timeoutUs(), CALL_TIMEOUT_US_MIN);
    Function<TxnRequest, TxnResponse> send =
        request ->
            caller
                .withTimeoutUs(Math.max(callUsMin, deadlineUs - Time.nowUs()))
                .call(Operation.txn(request));
    var snapshot = new Snapshot(send);
    for (int conflicts = 0; ; conflicts++, snapshot = snapshot.next()) {
      var txn = new Transaction(caller.values(), snapshot);
      try {
        T result = function.apply(txn);
        txn.workspace.checkResult(result);
        if (!snapshot.isCompacted() && txn.commit(send)) {
          return txn.workspace.fillInResult(result);
        }
      } catch (RuntimeException e) {
        if (conflicts > 0 && e instanceof KeelException.Unavailable && Time.nowUs() >= deadlineUs) {
          throw (KeelException) conflictError(conflicts).initCause(e);
        }
        // The function may have wrapped the error of a compacted revision, which is a conflict.
        if (!snapshot.isCompacted()) {
          throw e;
        }
      } finally {
        txn.hasEnded = true;
      }
      pause(conflicts, deadlineUs);
    }
  }

  private static void pause(int earlierConflicts, long deadlineUs) {
    long limitMs = 1L << Math.min(earlierConflicts, PAUSE_DOUBLINGS_MAX);
    long pauseMs = ThreadLocalRandom.current().nextLong(limitMs);
    if (Time.nowUs() + pauseMs * 1000 >= deadlineUs) {
      throw conflictError(earlierConflicts + 1);
    }
    try {
      Thread.sleep(pauseMs);
    } catch (InterruptedException e) {
      throw Caller.interrupted();
    }
  }

  private static KeelException conflictError(int conflicts) {
    return new KeelException.Conflict(
        "the transaction has had %d conflicts with other clients, and its time is up: read fewer"
                .formatted(conflicts)
            + " keys, or use add for counters");
  }

  /** Returns false after a conflict. */
  private boolean commit(Function<TxnRequest, TxnResponse> send) {
    // The reads were made at one revision, so without writes there is nothing to check.
    while (workspace.hasWrites()) {
      try {
        TxnResponse reply = send.apply(workspace.toCommit());
        if (reply.getSucceeded()) {
          workspace.onCommitted(reply);
        }
        return reply.getSucceeded();
      } catch (KeelException.Unsupported e) {
        if (!workspace.fallBackToEtcd()) {
          throw e;
        }
      } catch (KeelException.InvalidArgument e) {
        // A numbered key may turn out to be one that the transaction also names itself.
        if (!e.getMessage().contains("duplicate key given") || !workspace.makeNumbersLocal()) {
          throw e;
        }
      }
    }
    return true;
  }

  private Workspace workspace() {
    if (hasEnded) {
      throw new IllegalStateException("the transaction has ended: use it only in its function");
    }
    return workspace;
  }
}
