package keel.client;

import com.google.protobuf.ByteString;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import keel.client.errors.KeelException;
import keel.client.internal.Time;
import keel.client.internal.api.QueryRequest;
import keel.client.internal.api.QueryResponse;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;
import keel.client.internal.api.UpdateRequest;

/**
 * The store as the function of {@link KeelClient#transact} sees it. Reads see one revision and the
 * function's own writes, which have no revisions yet. Writes take effect together at the commit.
 *
 * <p>If the cluster refuses a write, the commit reports that, or an earlier read that depends on
 * the transaction's writes. After a read has failed, the transaction fails with that error, even if
 * the function catches it.
 *
 * <p>A transaction that writes can have 2,000 reads and writes. It is valid only while the function
 * runs, and is not thread-safe.
 */
public final class Transaction {
  // The pause after a conflict is random. Its limit doubles each time, up to 128 ms.
  private static final int PAUSE_DOUBLINGS_MAX = 7;
  // A call gets this time even at the end of the timeout, so that conflicts are reported as such,
  // and not as a commit with an unknown outcome.
  private static final long CALL_TIMEOUT_US_MIN = 2_000_000;

  private final Values values;
  private final Steps steps;
  private boolean hasEnded;

  private Transaction(Values values, Steps steps) {
    this.values = values;
    this.steps = steps;
  }

  /** Reads a key. */
  public Optional<KeyValue> get(CharSequence key) {
    return getAll(List.of(key)).get(0);
  }

  /** Reads the value of a key as this type. */
  public <T> Optional<T> get(CharSequence key, Class<T> type) {
    return get(key).map(entry -> entry.value(type));
  }

  /** Reads many keys with one request for each 2,000. The results have the order of the keys. */
  public List<Optional<KeyValue>> getAll(List<? extends CharSequence> keys) {
    return steps().read(keys.stream().map(key -> Range.key(key).toQuery()).toList()).stream()
        .map(reply -> toEntries(reply).stream().findFirst())
        .toList();
  }

  /** Reads a range. A put or a delete in the part that it returns is a conflict. */
  public List<KeyValue> list(Range range) {
    if (range.hasRevision()) {
      throw new KeelException.InvalidArgument(
          "a transaction reads at its own revision: use the client to read at another one");
    }
    return toEntries(steps().read(range.toQuery()));
  }

  /** Writes a key. Unlike the client's put, this keeps the key's TTL or lease. */
  public void put(CharSequence key, Object value) {
    RequestOp.Builder put = Op.put(key, value).encode(values).toBuilder();
    put.getRequestPutBuilder().setIgnoreLease(true);
    steps().write(put.build());
  }

  /** Writes a key with a new TTL or lease. */
  public void put(CharSequence key, Object value, Expiry expiry) {
    steps().write(Op.put(key, value, expiry).encode(values));
  }

  /**
   * Writes a new key. If it exists, the transaction fails with {@link KeelException.AlreadyExists}.
   */
  public void create(CharSequence key, Object value) {
    create(key, value, Expiry.never());
  }

  /** Writes a new key with a TTL or lease. */
  public void create(CharSequence key, Object value, Expiry expiry) {
    steps().write(Op.create(key, value, expiry).encode(values));
  }

  /** Deletes a key, if it exists. */
  public void delete(CharSequence key) {
    steps().write(Op.delete(key).encode(values));
  }

  /**
   * Adds to a counter without reading it, so that it causes no conflict. Conflicts are possible
   * again if the function also reads the counter.
   */
  public PendingNumber add(CharSequence key, long delta) {
    return add(key, delta, Bounds.NONE);
  }

  /**
   * Adds to a counter. Beyond the bounds the transaction fails with {@link
   * KeelException.OutOfRange}.
   */
  public PendingNumber add(CharSequence key, long delta, Bounds bounds) {
    var sum = new PendingNumber();
    RequestOp add = Op.add(key, delta, bounds).encode(values);
    steps().write(add, reply -> sum.value = reply.getResponseAdd().getValue());
    return sum;
  }

  /**
   * Reads a row, or only the given fields; a change of another field is then no conflict. A field
   * that refers to an insert of this transaction needs a type that can hold a {@link Reference}.
   */
  public <T> Optional<T> get(Table<T> table, Object id, String... fields) {
    return getAll(table, List.of(id), fields).get(0);
  }

  /** Reads many rows, as {@link #getAll(List)} does. */
  public <T> List<Optional<T>> getAll(Table<T> table, List<?> ids, String... fields) {
    RowRead<List<Optional<T>>> rows = table.byIds(ids, fields);
    return read(rows).get(rows);
  }

  /** Reads rows of several tables with one request. {@link RowRead} has an example. */
  public RowRead.Results read(RowRead<?>... reads) {
    var gets = Stream.of(reads).flatMap(read -> read.toGets(values, steps.owner)).toList();
    return new RowRead.Results(reads, steps().read(gets).iterator(), values, steps.inserts);
  }

  /** Reads a page of rows. A row that enters, leaves or changes this page is a conflict. */
  public <T> RowPage<T> query(Table<T> table, Query query) {
    return table.readPages(
        values, query.encode(table, values, steps.owner), steps()::read, steps.inserts);
  }

  /** Counts the rows of a query. Only a change of their number is a conflict. */
  public long count(Table<?> table, Query query) {
    QueryRequest request = query.encode(table, values, steps.owner).setCountOnly(true).build();
    return steps().read(request).getCount();
  }

  /** Inserts a row with the table's next number. */
  public <T> Reference insert(Table<T> table, T row) {
    return insertRow(table, null, row, null);
  }

  /** Inserts a row with the table's next number, and with a TTL. */
  public <T> Reference insert(Table<T> table, T row, Duration ttl) {
    return insertRow(table, null, row, ttl);
  }

  /** Inserts a row with this id, which must be new. */
  public <T> void insert(Table<T> table, Object id, T row) {
    insertRow(table, Objects.requireNonNull(id), row, null);
  }

  /** Inserts a row with this id, which must be new, and with a TTL. */
  public <T> void insert(Table<T> table, Object id, T row, Duration ttl) {
    insertRow(table, Objects.requireNonNull(id), row, ttl);
  }

  /** Changes some fields of a row without reading it, so that it causes no conflict. */
  public void update(Table<?> table, Object id, Update update) {
    UpdateRequest.Builder request = update.encode(table.typeIn(values), steps.owner);
    steps().write(table.toUpdate(id, request, steps.owner));
  }

  /** Like {@link #update}, and returns the changed row, which has a value only after the commit. */
  public <T> Row<T> updateAndGet(Table<T> table, Object id, Update update) {
    UpdateRequest.Builder request = update.encode(table.typeIn(values), steps.owner);
    RequestOp operation = table.toUpdate(id, request.setReturnsRow(true), steps.owner);
    var json = new AtomicReference<ByteString>();
    steps().write(operation, reply -> json.set(reply.getResponseUpdate().getValueBytes()));
    return table.toRow(
        values,
        RowId.decode(request.getId(), steps.inserts),
        () -> Optional.ofNullable(json.get()).orElseThrow(() -> PendingNumber.earlyError("row")),
        Map.of());
  }

  /** Reads a row and writes the function's changes, as {@link KeelClient#modify} does. */
  public <T> T modify(Table<T> table, Object id, UnaryOperator<T> change) {
    T before = get(table, id).orElseThrow(() -> missingRowError(table.keyOf(id, steps.owner)));
    Values complete = table.typeIn(values).complete;
    // This comes first, because the function may change the object itself.
    String base = complete.toJson(before, steps.owner).text();
    T after = change.apply(before);
    Values.Json json = complete.toJson(after, steps.owner);
    UpdateRequest.Builder update = UpdateRequest.newBuilder().setBase(base);
    update.setSet(json.text()).addAllReferences(json.references());
    steps().write(table.toUpdate(id, update, steps.owner));
    return after;
  }

  /** Deletes a row, if it exists. */
  public void delete(Table<?> table, Object id) {
    delete(table.keyOf(id, steps.owner));
  }

  /** Adds a task that is due at once, and returns its number. */
  public <T> PendingNumber enqueue(TaskQueue<T> queue, T body) {
    return enqueue(queue, body, Duration.ZERO);
  }

  /** Adds a task that is due after a delay, and returns its number. */
  public <T> PendingNumber enqueue(TaskQueue<T> queue, T body, Duration delay) {
    var number = new PendingNumber();
    RequestOp enqueue = queue.toEnqueue(values.toJson(body, steps.owner), delay);
    steps().write(enqueue, reply -> number.value = reply.getResponseInsert().getNumber());
    return number;
  }

  /**
   * Deletes a task. If its claim has ended, the transaction fails with {@link
   * KeelException.ClaimLost}, so its other writes happen only once.
   */
  public void finish(Task<?> task) {
    steps().write(task.toFinish());
  }

  /** Lets a claim end this long after the commit. It fails as {@link #finish} does. */
  public void extend(Task<?> task, Duration duration) {
    steps().write(task.toExtend(duration));
  }

  /** Makes a task due after its backoff, or a dead letter. It fails as {@link #finish} does. */
  public void fail(Task<?> task, String error) {
    steps().write(task.toFail(error));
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
    for (int conflicts = 0; ; conflicts++) {
      var steps = new Steps(send);
      var txn = new Transaction(caller.values(), steps);
      try {
        T result = function.apply(txn);
        if (!steps.isCompacted() && steps.commit()) {
          return result;
        }
      } catch (RuntimeException e) {
        if (conflicts > 0 && e instanceof KeelException.Unavailable && Time.nowUs() >= deadlineUs) {
          throw (KeelException) conflictError(conflicts).initCause(e);
        }
        // The function may have wrapped the error of a compacted revision, which is a conflict.
        if (!steps.isCompacted()) {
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

  private static KeelException missingRowError(Key key) {
    var error = new KeelException.NotFound("the row does not exist: key \"" + key + "\"");
    error.initDetails("RowNotFound", Key.encode(key).toByteArray(), "");
    return error;
  }

  private static KeelException conflictError(int conflicts) {
    return new KeelException.Conflict(
        "the transaction has had %d conflicts with other clients, and its time is up: read fewer"
                .formatted(conflicts)
            + " keys, or use add for counters");
  }

  private <T> Reference insertRow(Table<T> table, Object id, T row, Duration ttl) {
    return steps().insert(table.toInsert(values, id, row, ttl, steps.owner));
  }

  private List<KeyValue> toEntries(QueryResponse reply) {
    return reply.getRowsList().stream().map(entry -> new KeyValue(entry, values)).toList();
  }

  private Steps steps() {
    if (hasEnded) {
      throw new IllegalStateException("the transaction has ended: use it only in its function");
    }
    return steps;
  }
}
