package keel.client;

import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import keel.client.errors.KeelException;
import keel.client.internal.Time;

/**
 * A client of a Keel cluster, with blocking calls. {@link #async} has the same calls with futures.
 *
 * <pre>{@code
 * try (KeelClient keel = KeelClient.builder().endpoints("127.0.0.1:2379").build()) {
 *   keel.put("users/ann", new User("Ann", "ann@example.com"));
 *   Optional<User> ann = keel.get("users/ann", User.class);
 * }
 * }</pre>
 *
 * <p>The client finds all members, sends writes to the leader, and repeats a call until its timeout
 * if members fail. The cluster executes a repeated write only once. Reads return the newest data.
 *
 * <p>A client is thread-safe, and has a thread and connections of its own. So create one for the
 * whole program. Any call may throw a {@link KeelException}.
 */
public final class KeelClient implements AutoCloseable {
  static final Duration LOCK_TTL = Duration.ofSeconds(10);

  private final Caller caller;
  private final Values values;

  KeelClient(Caller caller) {
    this.caller = caller;
    this.values = caller.values();
  }

  /** Returns a builder. Without further options, it uses keelctl's environment variables. */
  public static KeelClientBuilder builder() {
    return new KeelClientBuilder();
  }

  /** Returns the asynchronous calls of this client. */
  public AsyncKeelClient async() {
    return new AsyncKeelClient(this, caller);
  }

  /** Returns a view of this client with another timeout. Closing either one closes both. */
  public KeelClient withTimeout(Duration timeout) {
    return new KeelClient(
        caller.withTimeoutUs(Time.toUs(Expiry.checkPositive("timeout", timeout))));
  }

  /** Returns a view of this client whose calls the observer sees. Closing one closes both. */
  public KeelClient withObserver(CallObserver observer) {
    return new KeelClient(caller.withObserver(observer));
  }

  /**
   * Returns for how long the calls of this client have found the cluster unavailable. It is zero
   * after an answer, and ten seconds after the last failure. Configs, registrations and resolvers
   * subtract it from their wait at the start.
   */
  public Duration unavailableFor() {
    return Duration.ofNanos(caller.dispatcher().outage.lengthUs() * 1000);
  }

  /** Reads a key with its metadata. */
  public Optional<KeyValue> get(CharSequence key) {
    return caller.call(Operation.get(values, key));
  }

  /** Reads the value of a key as this type. {@link Codec} describes the types. */
  public <T> Optional<T> get(CharSequence key, Class<T> type) {
    return caller.call(Operation.get(values, key, type));
  }

  /** Reads many keys at one revision. The results have the order of the keys. */
  public List<Optional<KeyValue>> getAll(List<? extends CharSequence> keys) {
    return transact(txn -> txn.getAll(keys));
  }

  /** Reads all keys of a range at one revision, page by page as you iterate. */
  public Listing list(Range range) {
    return new Listing(range, this::page);
  }

  /** Reads the first page of a range. */
  public Page page(Range range) {
    return caller.call(Operation.page(values, range));
  }

  /** Writes a key, removes its TTL or lease, and returns the revision of the write. */
  public long put(CharSequence key, Object value) {
    return put(key, value, Expiry.never());
  }

  /** Writes a key with a TTL or lease, and returns the revision of the write. */
  public long put(CharSequence key, Object value, Expiry expiry) {
    return caller.call(Operation.put(values, key, value, expiry));
  }

  /**
   * Writes a new key, and returns the revision of the write.
   *
   * @throws KeelException.AlreadyExists if the key exists
   */
  public long create(CharSequence key, Object value) {
    return create(key, value, Expiry.never());
  }

  /** Like {@link #create(CharSequence, Object)}, with a TTL or lease. */
  public long create(CharSequence key, Object value, Expiry expiry) {
    return caller.call(Operation.create(values, key, value, expiry));
  }

  /** Deletes a key, and returns whether it existed. */
  public boolean delete(CharSequence key) {
    return delete(Range.key(key)) > 0;
  }

  /** Deletes the keys of a range at once, and returns their number. */
  public long delete(Range range) {
    return caller.call(Operation.delete(range));
  }

  /** Adds to a counter, and returns its new value. A missing key counts as 0. It needs Keel. */
  public long add(CharSequence key, long delta) {
    return add(key, delta, Bounds.NONE);
  }

  /**
   * Adds to a counter, and returns its new value.
   *
   * @throws KeelException.OutOfRange if that value would be outside the bounds
   */
  public long add(CharSequence key, long delta, Bounds bounds) {
    return caller.call(Operation.add(values, key, delta, bounds));
  }

  /**
   * Returns the remaining time of a key, or nothing if it is missing or has no TTL. It needs Keel.
   */
  public Optional<Duration> timeToLive(CharSequence key) {
    return caller.call(Operation.timeToLive(values, key));
  }

  /** Gives a key a new TTL and keeps its value. Returns false if the key is gone. It needs Keel. */
  public boolean renew(CharSequence key, Duration ttl) {
    return caller.call(Operation.renew(values, key, ttl));
  }

  /** Sends one transaction, exactly as you have written it. */
  public TxnResult commit(Txn txn) {
    return caller.call(Operation.commit(values, txn));
  }

  /**
   * Runs a function as if no other client existed, commits its writes, and returns its result. If
   * another client has changed a key that the function has read, it runs again. So it should change
   * nothing outside the transaction. If it throws an exception, nothing is written.
   *
   * <p>Only calls on the {@link Transaction} belong to it. A call on the client inside the function
   * takes effect at once, and again in each run.
   *
   * <pre>{@code
   * Reference number = keel.transact(txn -> {
   *   txn.add("stock/tea", -1, Bounds.atLeast(0));
   *   return txn.insert(orders, order);
   * });
   * }</pre>
   *
   * @throws KeelException.Conflict if the conflicts last until the timeout
   */
  public <T> T transact(Function<? super Transaction, T> function) {
    return Transaction.run(caller, false, function);
  }

  void release(Task<?> task) {
    caller.call(Operation.settle(task.toRelease()));
  }

  <T> void runAndFinish(Task<T> task, BiConsumer<Task<T>, Transaction> function) {
    Transaction.run(
        caller,
        true,
        txn -> {
          function.accept(task, txn);
          txn.finish(task);
          return null;
        });
  }

  /** Like {@link #transact}, for a function that returns nothing. */
  public void transactWithoutResult(Consumer<? super Transaction> function) {
    transact(
        txn -> {
          function.accept(txn);
          return null;
        });
  }

  /**
   * Creates a table, or adds the indexes that it lacks, so a program can call this at each start.
   * It waits until the indexes are complete, as long as that takes. An index that was dropped stays
   * dropped, and the client logs a warning.
   *
   * @throws KeelException.InvalidArgument if an index has failed, because rows do not fit it
   */
  public void createTable(Table<?> table) {
    TableCalls.create(caller, table.toDefinition(values));
  }

  /** Like {@link #createTable}, and also builds the indexes that were dropped or have failed. */
  public void rebuildIndexes(Table<?> table) {
    TableCalls.rebuild(caller, table.toDefinition(values));
  }

  /** Like {@link #createQueue}, and also builds the queue's index if it has failed. */
  public void rebuildIndexes(TaskQueue<?> queue) {
    TableCalls.rebuild(caller, queue.toDefinition());
  }

  /** Drops the index on these fields. Only {@link #rebuildIndexes(Table)} brings it back. */
  public void dropIndex(Table<?> table, String... fields) {
    TableCalls.dropIndex(caller, table.name(), false, fields);
  }

  /** Like {@link #dropIndex}, for a unique index. */
  public void dropUniqueIndex(Table<?> table, String... fields) {
    TableCalls.dropIndex(caller, table.name(), true, fields);
  }

  /**
   * Reads a row. {@link Table} describes the ids. If you name fields, it reads only those, and the
   * others have the type's defaults.
   */
  public <T> Optional<T> get(Table<T> table, Object id, String... fields) {
    return caller.call(Operation.get(values, table, id, fields));
  }

  /** Reads many rows at one revision. The results have the order of the ids. */
  public <T> List<Optional<T>> getAll(Table<T> table, List<?> ids, String... fields) {
    return transact(txn -> txn.getAll(table, ids, fields));
  }

  /** Counts the rows of a query without fetching them. {@link Query#all} counts the table. */
  public long count(Table<?> table, Query query) {
    return caller.call(Operation.count(values, table, query));
  }

  /** Reads a page of rows by an index, or without a limit all rows, at one revision. */
  public <T> RowPage<T> query(Table<T> table, Query query) {
    return TableCalls.query(caller, table, query);
  }

  /**
   * Inserts a row with the table's next number, and returns that.
   *
   * @throws KeelException.AlreadyExists if another row has the same value in a unique index
   */
  public <T> long insert(Table<T> table, T row) {
    return caller.call(Operation.insert(values, table, null, row, null));
  }

  /** Like {@link #insert(Table, Object)}, with a TTL. */
  public <T> long insert(Table<T> table, T row, Duration ttl) {
    return caller.call(Operation.insert(values, table, null, row, ttl));
  }

  /**
   * Inserts a row with this id.
   *
   * @throws KeelException.AlreadyExists if the id or a value of a unique index is taken
   */
  public <T> void insert(Table<T> table, Object id, T row) {
    caller.call(Operation.insert(values, table, Objects.requireNonNull(id), row, null));
  }

  /** Like {@link #insert(Table, Object, Object)}, with a TTL. */
  public <T> void insert(Table<T> table, Object id, T row, Duration ttl) {
    caller.call(Operation.insert(values, table, Objects.requireNonNull(id), row, ttl));
  }

  /**
   * Changes some fields of a row, and keeps all others and the TTL.
   *
   * @throws KeelException.NotFound if the row is missing
   */
  public void update(Table<?> table, Object id, Update update) {
    caller.call(Operation.update(values, table, id, update));
  }

  /** Like {@link #update}, and returns the changed row. */
  public <T> Row<T> updateAndGet(Table<T> table, Object id, Update update) {
    return caller.call(Operation.updateAndGet(values, table, id, update));
  }

  /**
   * Reads a row, lets the function change it, and returns the result. It writes only the
   * differences and the fields that the row lacks, so the row keeps the fields that the type lacks.
   * After a conflict the function runs again, as in {@link #transact}.
   *
   * @throws KeelException.NotFound if the row is missing
   */
  public <T> T modify(Table<T> table, Object id, UnaryOperator<T> change) {
    return transact(txn -> txn.modify(table, id, change));
  }

  /** Deletes a row, and returns whether it existed. */
  public boolean delete(Table<?> table, Object id) {
    return delete(table.keyOf(id, null));
  }

  /** Creates a queue, or gives an existing one the settings that you have chosen. */
  public void createQueue(TaskQueue<?> queue) {
    TableCalls.create(caller, queue.toDefinition());
  }

  /** Adds a task that is due at once, and returns its number. */
  public <T> long enqueue(TaskQueue<T> queue, T body) {
    return enqueue(queue, body, Duration.ZERO);
  }

  /** Adds a task that is due after a delay, and returns its number. */
  public <T> long enqueue(TaskQueue<T> queue, T body, Duration delay) {
    return caller.call(Operation.enqueue(values, queue, body, delay));
  }

  /**
   * Claims the task that has been due for the longest time, or returns nothing if none is due
   * within {@code wait}. Unless you finish, fail or extend it, it is due again when the claim ends.
   * An interrupt ends the wait, but a claim that was already sent returns its task.
   */
  public <T> Optional<Task<T>> claim(TaskQueue<T> queue, Duration wait) {
    return TableCalls.claim(caller, queue, wait);
  }

  /**
   * Deletes a task. To write its results exactly once, use {@link Transaction#finish}.
   *
   * @throws KeelException.ClaimLost if the claim has ended
   */
  public void finish(Task<?> task) {
    caller.call(Operation.settle(task.toFinish()));
  }

  /** Lets a claim end this long from now. It fails as {@link #finish} does. */
  public void extend(Task<?> task, Duration duration) {
    caller.call(Operation.settle(task.toExtend(duration)));
  }

  /**
   * Makes a task due again after its backoff, or returns true if it has become a dead letter. It
   * fails as {@link #finish} does.
   */
  public boolean fail(Task<?> task, String error) {
    return caller.call(Operation.settle(task.toFail(error)));
  }

  /**
   * Starts threads that claim tasks and run the function for each, until you close them. They
   * extend the claim meanwhile, and finish the task in the function's transaction, so its writes
   * happen exactly once. After a conflict the function runs again, as in {@link #transact}. If it
   * throws an exception, the task fails with its message. If it calls {@link Transaction#fail}, the
   * task fails and the writes are committed. The threads log errors, and go on after them.
   */
  public <T> Workers work(
      TaskQueue<T> queue, int threads, BiConsumer<Task<T>, Transaction> function) {
    return new Workers(caller, queue, threads, Objects.requireNonNull(function));
  }

  /** Watches a range. The watch delivers every change after this call has returned. */
  public Watch<Event> watch(Range range) {
    return watch(range, WatchOptions.fromNow());
  }

  /** Watches a range from an earlier revision, or with the previous values. */
  public Watch<Event> watch(Range range, WatchOptions options) {
    return EventSource.open(caller, range, options);
  }

  /** Returns a new lease, which the client renews. The time to live is rounded up to seconds. */
  public Lease lease(Duration ttl) {
    return Lease.grant(caller, ttl);
  }

  /** Waits for a lock as long as it takes. The lock ends ten seconds after its holder has died. */
  public Lock lock(CharSequence name) {
    return lock(name, LOCK_TTL);
  }

  /** Waits for a lock as long as it takes. The lock ends {@code ttl} after its holder has died. */
  public Lock lock(CharSequence name, Duration ttl) {
    return new Lock(LockQueue.acquire(caller, name, "", ttl, Time.FOREVER_US).orElseThrow());
  }

  /** Waits for a lock, and returns nothing if others still hold it after {@code wait}. */
  public Optional<Lock> tryLock(CharSequence name, Duration wait) {
    return tryLock(name, wait, LOCK_TTL);
  }

  /** Like {@link #tryLock(CharSequence, Duration)}, with the time to live of the lock. */
  public Optional<Lock> tryLock(CharSequence name, Duration wait, Duration ttl) {
    return LockQueue.acquire(caller, name, "", ttl, Time.toUs(wait)).map(Lock::new);
  }

  /** Waits until this client leads the election, and publishes the value. See {@link #lock}. */
  public Leadership campaign(CharSequence election, Object value) {
    return campaign(election, value, LOCK_TTL);
  }

  /** Like {@link #campaign(CharSequence, Object)}, with the time to live of the leadership. */
  public Leadership campaign(CharSequence election, Object value, Duration ttl) {
    return new Leadership(
        caller, LockQueue.acquire(caller, election, value, ttl, Time.FOREVER_US).orElseThrow());
  }

  /** Returns the key and value of an election's leader, if it has one. */
  public Optional<KeyValue> leader(CharSequence election) {
    try {
      return caller.call(Operation.leader(caller, election));
    } catch (KeelException.Denied e) {
      throw LockQueue.explainDenial(caller, election, e);
    }
  }

  /**
   * Delivers the current leader of an election, and then each new leader or value. It may skip one
   * that is replaced quickly. This call does not block.
   */
  public Watch<KeyValue> observe(CharSequence election) {
    return LeaderSource.open(caller, election);
  }

  /**
   * Closes the workers, which finish their running tasks. Then it revokes the open leases, and so
   * gives up the locks and leaderships. It waits at most a second for that; a lease that it could
   * not revoke expires by itself. Then it ends all calls, watches, configs and resolvers, and frees
   * the connections and threads. A call from within a task returns at once, and the client closes
   * after that task.
   */
  @Override
  public void close() {
    caller.workers().forEach(Workers::stop);
    if (caller.workers().stream().anyMatch(Workers::ownsCurrentThread)) {
      new Thread(this::close, "keel-close").start();
      return;
    }
    caller.workers().forEach(Workers::close);
    caller.leases().close();
    caller.dispatcher().close();
    caller.threads().close();
  }
}
