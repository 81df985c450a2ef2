package keel.client;

import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import keel.client.errors.KeelException;
import keel.client.internal.Time;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;
import keel.client.internal.api.UpdateRequest;

/**
 * The store as the function of {@link KeelClient#transact} sees it. Reads see one revision and the
 * function's own writes, which have no revisions yet. Writes take effect together at the commit.
 *
 * <p>Inserts and updates of rows are different: the cluster runs them at the commit, and reports
 * their errors then. So read a row before you update it, and query or list a table before you write
 * to it. Otherwise the read fails with {@link KeelException.InvalidArgument}.
 *
 * <p>With a server's defaults, a transaction can make 128 writes and depend on 128 reads, of which
 * a list counts as two. It is valid only while the function runs, and is not thread-safe.
 */
public final class Transaction {
  // The pause after a conflict is random. Its limit doubles each time, up to 128 ms.
  private static final int PAUSE_DOUBLINGS_MAX = 7;
  // A call gets this time even at the end of the timeout, so that conflicts are reported as such,
  // and not as a commit with an unknown outcome.
  private static final long CALL_TIMEOUT_US_MIN = 2_000_000;

  private final Values values;
  private final Snapshot snapshot;
  private final Workspace workspace;
  private boolean hasEnded;

  private Transaction(Values values, Snapshot snapshot) {
    this.values = values;
    this.snapshot = snapshot;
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

  /** Reads many keys with one request for each 128. The results have the order of the keys. */
  public List<Optional<KeyValue>> getAll(List<? extends CharSequence> keys) {
    checkOpen();
    snapshot.prefetch(keys.stream().map(Key::encode).toList());
    return keys.stream().map(this::get).toList();
  }

  /** Reads a range. A put or a delete in the part that it returns is a conflict. */
  public List<KeyValue> list(Range range) {
    if (range.hasRevision()) {
      throw new KeelException.InvalidArgument(
          "a transaction reads at its own revision: use the client to read at another one");
    }
    return workspace().read(range.toRequest()).stream()
        .map(entry -> new KeyValue(entry, values))
        .toList();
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
   * again if the function also reads, puts or deletes the counter.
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

  /** Reads a row. */
  public <T> Optional<T> get(Table<T> table, Object id) {
    return get(table.keyOf(id)).map(table::decode);
  }

  /** Reads many rows, as {@link #getAll(List)} does. */
  public <T> List<Optional<T>> getAll(Table<T> table, List<?> ids) {
    return getAll(ids.stream().map(table::keyOf).toList()).stream()
        .map(found -> found.map(table::decode))
        .toList();
  }

  /** Reads a page of rows. A row that enters, leaves or changes this page is a conflict. */
  public <T> RowPage<T> query(Table<T> table, Query query) {
    return table.decode(values, workspace().query(query.encode(table, values)));
  }

  /** Inserts a row with the table's next number. */
  public <T> Reference insert(Table<T> table, T row) {
    return workspace().insert(table.toInsert(null, toJson(row), null));
  }

  /** Inserts a row with the table's next number, and with a TTL. */
  public <T> Reference insert(Table<T> table, T row, Duration ttl) {
    return workspace().insert(table.toInsert(null, toJson(row), ttl));
  }

  /** Inserts a row with this id, which must be new. */
  public <T> void insert(Table<T> table, Object id, T row) {
    workspace().insert(table.toInsert(Objects.requireNonNull(id), toJson(row), null));
  }

  /** Inserts a row with this id, which must be new, and with a TTL. */
  public <T> void insert(Table<T> table, Object id, T row, Duration ttl) {
    workspace().insert(table.toInsert(Objects.requireNonNull(id), toJson(row), ttl));
  }

  /** Changes some fields of a row without reading it, so that it causes no conflict. */
  public void update(Table<?> table, Object id, Update update) {
    workspace().update(table.toUpdate(id, update.encode(values, workspace.owner)));
  }

  /** Reads a row and writes the function's changes, as {@link KeelClient#modify} does. */
  public <T> T modify(Table<T> table, Object id, UnaryOperator<T> change) {
    String missing = "the row does not exist: key \"" + table.keyOf(id) + "\"";
    T before = get(table, id).orElseThrow(() -> new KeelException.NotFound(missing));
    // This comes first, because the function may change the object itself.
    UpdateRequest.Builder update = UpdateRequest.newBuilder().setBase(toJson(before).text());
    T after = change.apply(before);
    Values.Json json = toJson(after);
    update.setSet(json.text()).addAllReferences(json.references());
    workspace().update(table.toUpdate(id, update));
    return after;
  }

  /** Deletes a row, if it exists. */
  public void delete(Table<?> table, Object id) {
    delete(table.keyOf(id));
  }

  /** Adds a task that is due at once, and returns its number. */
  public <T> PendingNumber enqueue(TaskQueue<T> queue, T body) {
    return enqueue(queue, body, Duration.ZERO);
  }

  /** Adds a task that is due after a delay, and returns its number. */
  public <T> PendingNumber enqueue(TaskQueue<T> queue, T body, Duration delay) {
    return workspace().enqueue(queue.toEnqueue(toJson(body), delay));
  }

  /**
   * Deletes a task. If its claim has ended, the transaction fails with {@link
   * KeelException.ClaimLost}, so its other writes happen only once.
   */
  public void finish(Task<?> task) {
    workspace().settle(task.toFinish());
  }

  /** Lets a claim end this long after the commit. It fails as {@link #finish} does. */
  public void extend(Task<?> task, Duration duration) {
    workspace().settle(task.toExtend(duration));
  }

  /** Makes a task due after its backoff, or a dead letter. It fails as {@link #finish} does. */
  public void fail(Task<?> task, String error) {
    workspace().settle(task.toFail(error));
  }

  /** A task may run for long, so its timeout limits each call, and the time after a conflict. */
  static <T> T run(Caller caller, boolean isTask, Function<? super Transaction, T> function) {
    long endUs = Time.nowUs() + caller.timeoutUs();
    long deadlineUs = endUs;
    long callUsMin = Math.min(caller.timeoutUs(), isTask ? Long.MAX_VALUE : CALL_TIMEOUT_US_MIN);
    Function<TxnRequest, TxnResponse> send =
        request ->
            caller
                .withTimeoutUs(Math.max(callUsMin, endUs - Time.nowUs()))
                .call(Operation.txn(request));
    var snapshot = new Snapshot(send);
    for (int conflicts = 0; ; conflicts++, snapshot = snapshot.next()) {
      var txn = new Transaction(caller.values(), snapshot);
      try {
        T result = function.apply(txn);
        if (!snapshot.isCompacted() && txn.commit(send)) {
          return result;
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
      if (isTask && conflicts == 0) {
        deadlineUs = Time.nowUs() + caller.timeoutUs();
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
    Caller.sleep(pauseMs);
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
    if (!workspace.hasWrites()) {
      return true;
    }
    TxnResponse reply = send.apply(workspace.toCommit());
    if (reply.getSucceeded()) {
      workspace.onCommitted(reply);
    }
    return reply.getSucceeded();
  }

  private Values.Json toJson(Object value) {
    return values.toJson(value, workspace.owner);
  }

  private Workspace workspace() {
    checkOpen();
    return workspace;
  }

  private void checkOpen() {
    if (hasEnded) {
      throw new IllegalStateException("the transaction has ended: use it only in its function");
    }
  }
}
