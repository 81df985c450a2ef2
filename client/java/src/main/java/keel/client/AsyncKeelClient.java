package keel.client;

import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import keel.client.errors.KeelException;

/**
 * The calls of a {@link KeelClient}, with futures instead of waiting. A future fails with the
 * {@link KeelException} that the blocking call would throw.
 *
 * <p>Futures complete on a small pool of the client, never on the thread of its connections. A
 * callback may make blocking calls of the client; pass other long work to an executor of your own.
 *
 * <p>Calls that run at the same time may take effect in any order. Cancelling a future ends its
 * call, but a write that was already sent may still take effect. A cancelled wait for a lock leaves
 * the queue.
 */
public final class AsyncKeelClient {
  private final KeelClient client;
  private final Caller caller;
  private final Values values;

  AsyncKeelClient(KeelClient client, Caller caller) {
    this.client = client;
    this.caller = caller;
    this.values = caller.values();
  }

  /** Reads a key, as {@link KeelClient#get(CharSequence)} does. */
  public CompletableFuture<Optional<KeyValue>> get(CharSequence key) {
    return caller.start(() -> Operation.get(values, key));
  }

  /** Reads a key, as {@link KeelClient#get(CharSequence, Class)} does. */
  public <T> CompletableFuture<Optional<T>> get(CharSequence key, Class<T> type) {
    return caller.start(() -> Operation.get(values, key, type));
  }

  /** Reads many keys, as {@link KeelClient#getAll(List)} does. */
  public CompletableFuture<List<Optional<KeyValue>>> getAll(List<? extends CharSequence> keys) {
    return startQueued(timed -> timed.getAll(keys));
  }

  /** Reads the first page of a range, as {@link KeelClient#page(Range)} does. */
  public CompletableFuture<Page> page(Range range) {
    return caller.start(() -> Operation.page(values, range));
  }

  /** Writes a key, as {@link KeelClient#put(CharSequence, Object)} does. */
  public CompletableFuture<Long> put(CharSequence key, Object value) {
    return put(key, value, Expiry.never());
  }

  /** Writes a key, as {@link KeelClient#put(CharSequence, Object, Expiry)} does. */
  public CompletableFuture<Long> put(CharSequence key, Object value, Expiry expiry) {
    return caller.start(() -> Operation.put(values, key, value, expiry));
  }

  /** Writes a new key, as {@link KeelClient#create(CharSequence, Object)} does. */
  public CompletableFuture<Long> create(CharSequence key, Object value) {
    return create(key, value, Expiry.never());
  }

  /** Writes a new key, as {@link KeelClient#create(CharSequence, Object, Expiry)} does. */
  public CompletableFuture<Long> create(CharSequence key, Object value, Expiry expiry) {
    return caller.start(() -> Operation.create(values, key, value, expiry));
  }

  /** Deletes keys, as {@link KeelClient#delete(CharSequence)} does. */
  public CompletableFuture<Boolean> delete(CharSequence key) {
    return caller.start(() -> Operation.delete(Range.key(key)).map(count -> count > 0));
  }

  /** Deletes keys, as {@link KeelClient#delete(Range)} does. */
  public CompletableFuture<Long> delete(Range range) {
    return caller.start(() -> Operation.delete(range));
  }

  /** Adds to a counter, as {@link KeelClient#add(CharSequence, long)} does. */
  public CompletableFuture<Long> add(CharSequence key, long delta) {
    return add(key, delta, Bounds.NONE);
  }

  /** Adds to a counter, as {@link KeelClient#add(CharSequence, long, Bounds)} does. */
  public CompletableFuture<Long> add(CharSequence key, long delta, Bounds bounds) {
    return caller.start(() -> Operation.add(values, key, delta, bounds));
  }

  /** Reads the remaining time of a key, as {@link KeelClient#timeToLive(CharSequence)} does. */
  public CompletableFuture<Optional<Duration>> timeToLive(CharSequence key) {
    return caller.start(() -> Operation.timeToLive(values, key));
  }

  /** Gives a key a new TTL, as {@link KeelClient#renew(CharSequence, Duration)} does. */
  public CompletableFuture<Boolean> renew(CharSequence key, Duration ttl) {
    return caller.start(() -> Operation.renew(values, key, ttl));
  }

  /** Sends one transaction, as {@link KeelClient#commit(Txn)} does. */
  public CompletableFuture<TxnResult> commit(Txn txn) {
    return caller.start(() -> Operation.commit(values, txn));
  }

  /**
   * Runs a function in a transaction, as {@link KeelClient#transact(Function)} does. At most 64
   * such functions run at a time, on threads of the client. Further ones wait within their timeout.
   */
  public <T> CompletableFuture<T> transact(Function<? super Transaction, T> function) {
    return startQueued(timed -> timed.transact(function));
  }

  /** Reads a row, as {@link KeelClient#get(Table, Object, String...)} does. */
  public <T> CompletableFuture<Optional<T>> get(Table<T> table, Object id, String... fields) {
    return caller.start(() -> Operation.get(values, table, id, fields));
  }

  /** Reads many rows, as {@link KeelClient#getAll(Table, List, String...)} does. */
  public <T> CompletableFuture<List<Optional<T>>> getAll(
      Table<T> table, List<?> ids, String... fields) {
    return startQueued(timed -> timed.getAll(table, ids, fields));
  }

  /** Counts rows, as {@link KeelClient#count} does. */
  public CompletableFuture<Long> count(Table<?> table, Query query) {
    return caller.start(() -> Operation.count(values, table, query));
  }

  /** Reads a page of rows, as {@link KeelClient#query} does. */
  public <T> CompletableFuture<RowPage<T>> query(Table<T> table, Query query) {
    return startQueued(timed -> timed.query(table, query));
  }

  /** Inserts a row, as {@link KeelClient#insert(Table, Object)} does. */
  public <T> CompletableFuture<Long> insert(Table<T> table, T row) {
    return caller.start(() -> Operation.insert(values, table, null, row, null));
  }

  /** Inserts a row, as {@link KeelClient#insert(Table, Object, Duration)} does. */
  public <T> CompletableFuture<Long> insert(Table<T> table, T row, Duration ttl) {
    return caller.start(() -> Operation.insert(values, table, null, row, ttl));
  }

  /** Inserts a row, as {@link KeelClient#insert(Table, Object, Object)} does. */
  public <T> CompletableFuture<Void> insert(Table<T> table, Object id, T row) {
    return insert(table, id, row, null);
  }

  /** Inserts a row, as {@link KeelClient#insert(Table, Object, Object, Duration)} does. */
  public <T> CompletableFuture<Void> insert(Table<T> table, Object id, T row, Duration ttl) {
    return caller.start(
        () ->
            Operation.insert(values, table, Objects.requireNonNull(id), row, ttl)
                .map(unused -> null));
  }

  /** Changes some fields of a row, as {@link KeelClient#update} does. */
  public CompletableFuture<Void> update(Table<?> table, Object id, Update update) {
    return caller.start(() -> Operation.update(values, table, id, update));
  }

  /** Changes and returns a row, as {@link KeelClient#updateAndGet} does. */
  public <T> CompletableFuture<Row<T>> updateAndGet(Table<T> table, Object id, Update update) {
    return caller.start(() -> Operation.updateAndGet(values, table, id, update));
  }

  /** Reads and changes a row, as {@link KeelClient#modify} does. */
  public <T> CompletableFuture<T> modify(Table<T> table, Object id, UnaryOperator<T> change) {
    return startQueued(timed -> timed.modify(table, id, change));
  }

  /** Deletes a row, as {@link KeelClient#delete(Table, Object)} does. */
  public CompletableFuture<Boolean> delete(Table<?> table, Object id) {
    return caller.start(
        () -> Operation.delete(Range.key(table.keyOf(id, null))).map(count -> count > 0));
  }

  /** Adds a task, as {@link KeelClient#enqueue(TaskQueue, Object)} does. */
  public <T> CompletableFuture<Long> enqueue(TaskQueue<T> queue, T body) {
    return enqueue(queue, body, Duration.ZERO);
  }

  /** Adds a task, as {@link KeelClient#enqueue(TaskQueue, Object, Duration)} does. */
  public <T> CompletableFuture<Long> enqueue(TaskQueue<T> queue, T body, Duration delay) {
    return caller.start(() -> Operation.enqueue(values, queue, body, delay));
  }

  /** Waits for a task, as {@link KeelClient#claim} does. A cancelled claim releases its task. */
  public <T> CompletableFuture<Optional<Task<T>>> claim(TaskQueue<T> queue, Duration wait) {
    return caller.startBlocking(
        () -> client.claim(queue, wait), task -> task.ifPresent(client::release));
  }

  /** Deletes a task, as {@link KeelClient#finish} does. */
  public CompletableFuture<Void> finish(Task<?> task) {
    return caller.start(() -> Operation.settle(task.toFinish()).map(unused -> null));
  }

  /** Extends a claim, as {@link KeelClient#extend} does. */
  public CompletableFuture<Void> extend(Task<?> task, Duration duration) {
    return caller.start(() -> Operation.settle(task.toExtend(duration)).map(unused -> null));
  }

  /** Fails a task, as {@link KeelClient#fail} does. */
  public CompletableFuture<Boolean> fail(Task<?> task, String error) {
    return caller.start(() -> Operation.settle(task.toFail(error)));
  }

  /** Watches a range, as {@link KeelClient#watch(Range)} does. */
  public CompletableFuture<Watch<Event>> watch(Range range) {
    return watch(range, WatchOptions.fromNow());
  }

  /** Watches a range, as {@link KeelClient#watch(Range, WatchOptions)} does. */
  public CompletableFuture<Watch<Event>> watch(Range range, WatchOptions options) {
    return caller.startQueued(timed -> EventSource.open(timed, range, options), Watch::close);
  }

  /** Gets a lease, as {@link KeelClient#lease(Duration)} does. */
  public CompletableFuture<Lease> lease(Duration ttl) {
    return caller.startBlocking(() -> client.lease(ttl), Lease::close);
  }

  /** Waits for a lock, as {@link KeelClient#lock(CharSequence)} does. */
  public CompletableFuture<Lock> lock(CharSequence name) {
    return lock(name, KeelClient.LOCK_TTL);
  }

  /** Waits for a lock, as {@link KeelClient#lock(CharSequence, Duration)} does. */
  public CompletableFuture<Lock> lock(CharSequence name, Duration ttl) {
    return caller.startBlocking(() -> client.lock(name, ttl), Lock::close);
  }

  /**
   * Waits a limited time for a lock, as {@link KeelClient#tryLock(CharSequence, Duration)} does.
   */
  public CompletableFuture<Optional<Lock>> tryLock(CharSequence name, Duration wait) {
    return tryLock(name, wait, KeelClient.LOCK_TTL);
  }

  /**
   * Waits a limited time for a lock, as {@link KeelClient#tryLock(CharSequence, Duration,
   * Duration)} does.
   */
  public CompletableFuture<Optional<Lock>> tryLock(CharSequence name, Duration wait, Duration ttl) {
    return caller.startBlocking(
        () -> client.tryLock(name, wait, ttl), lock -> lock.ifPresent(Lock::close));
  }

  /** Waits to lead an election, as {@link KeelClient#campaign(CharSequence, Object)} does. */
  public CompletableFuture<Leadership> campaign(CharSequence election, Object value) {
    return campaign(election, value, KeelClient.LOCK_TTL);
  }

  /**
   * Waits to lead an election, as {@link KeelClient#campaign(CharSequence, Object, Duration)} does.
   */
  public CompletableFuture<Leadership> campaign(CharSequence election, Object value, Duration ttl) {
    return caller.startBlocking(() -> client.campaign(election, value, ttl), Leadership::close);
  }

  /** Reads the leader of an election, as {@link KeelClient#leader(CharSequence)} does. */
  public CompletableFuture<Optional<KeyValue>> leader(CharSequence election) {
    return startQueued(timed -> timed.leader(election));
  }

  private <T> CompletableFuture<T> startQueued(Function<KeelClient, T> call) {
    return caller.startQueued(timed -> call.apply(new KeelClient(timed)), unused -> {});
  }
}
