package keel.client;

import com.google.protobuf.Parser;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.Predicate;
import keel.client.errors.KeelException;
import keel.client.internal.Request;
import keel.client.internal.Request.Kind;
import keel.client.internal.Rpc;
import keel.client.internal.api.ClaimResponse;
import keel.client.internal.api.QueryRequest;
import keel.client.internal.api.QueryResponse;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.ResponseOp;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;
import keel.client.internal.etcdserverpb.DeleteRangeResponse;
import keel.client.internal.etcdserverpb.PutRequest;
import keel.client.internal.etcdserverpb.PutResponse;
import keel.client.internal.etcdserverpb.RangeRequest;
import keel.client.internal.etcdserverpb.RangeResponse;

/**
 * A request, and the way from its reply to a result. The blocking and the asynchronous client share
 * these, so each operation is written once.
 */
record Operation<T>(Request request, Function<byte[], T> decode) {
  static <M> Operation<M> of(Request request, Parser<M> parser) {
    return new Operation<>(request, reply -> Rpc.parse(parser, reply));
  }

  <R> Operation<R> map(Function<? super T, R> convert) {
    return new Operation<>(request, decode.andThen(convert));
  }

  /** Marks a write whose repetition does no harm, so that it is repeated in a new session too. */
  Operation<T> repeatable() {
    return new Operation<>(
        new Request(request.rpc(), Kind.REPEATABLE_WRITE, request.bytes()), decode);
  }

  static Operation<RangeResponse> range(RangeRequest request) {
    Kind kind = request.getRangeEnd().isEmpty() ? Kind.READ : Kind.SCAN;
    return of(new Request(Rpc.RANGE, kind, request), RangeResponse.parser());
  }

  static Operation<Optional<KeyValue>> get(Values values, CharSequence key) {
    return range(RangeRequest.newBuilder().setKey(Key.encode(key)).build())
        .map(
            reply ->
                reply.getKvsCount() == 0
                    ? Optional.empty()
                    : Optional.of(new KeyValue(reply.getKvs(0), values)));
  }

  static <T> Operation<Optional<T>> get(Values values, CharSequence key, Class<T> type) {
    return get(values, key).map(found -> found.map(entry -> entry.value(type)));
  }

  static Operation<Page> page(Values values, Range range) {
    RangeRequest request = range.toPageRequest();
    return range(request)
        .map(
            reply -> {
              // The header has the current revision, even if an older one was read.
              long revision =
                  request.getRevision() != 0
                      ? request.getRevision()
                      : reply.getHeader().getRevision();
              List<KeyValue> entries =
                  reply.getKvsList().stream().map(stored -> new KeyValue(stored, values)).toList();
              int count = entries.size();
              Range rest =
                  reply.getMore() && count > 0
                      ? range.rest(entries.get(count - 1).binaryKey(), count, revision)
                      : null;
              return new Page(
                  entries, revision, Optional.ofNullable(rest), reply.getHeader().getClusterId());
            });
  }

  static Operation<Long> put(Values values, CharSequence key, Object value, Expiry expiry) {
    if (expiry.hasDeadline()) {
      return commit(values, Txn.of(Op.put(key, value, expiry))).map(TxnResult::revision);
    }
    PutRequest request =
        PutRequest.newBuilder()
            .setKey(Key.encode(key))
            .setValue(values.encode(value))
            .setLease(expiry.lease())
            .build();
    return of(new Request(Rpc.PUT, Kind.WRITE, request), PutResponse.parser())
        .map(reply -> reply.getHeader().getRevision());
  }

  static Operation<Long> create(Values values, CharSequence key, Object value, Expiry expiry) {
    return commit(values, Txn.when(Condition.missing(key)).then(Op.put(key, value, expiry)))
        .map(
            result -> {
              if (!result.succeeded()) {
                var error =
                    new KeelException.AlreadyExists("the key already exists: key \"" + key + "\"");
                error.initDetails("KeyExists", Key.encode(key).toByteArray(), "");
                throw error;
              }
              return result.revision();
            });
  }

  static Operation<Long> delete(Range range) {
    return of(new Request(Rpc.DELETE, Kind.WRITE, Op.toDelete(range)), DeleteRangeResponse.parser())
        .map(DeleteRangeResponse::getDeleted);
  }

  static Operation<Long> add(Values values, CharSequence key, long delta, Bounds bounds) {
    return commit(values, Txn.of(Op.add(key, delta, bounds))).map(result -> result.counter(0));
  }

  static Operation<Boolean> renew(Values values, CharSequence key, Duration ttl) {
    var put = Expiry.after(ttl).newPut().setKey(Key.encode(key)).setIgnoreValue(true);
    var renewal = new Op(unused -> RequestOp.newBuilder().setRequestPut(put));
    return commit(values, Txn.when(Condition.exists(key)).then(renewal)).map(TxnResult::succeeded);
  }

  static Operation<Optional<Duration>> timeToLive(Values values, CharSequence key) {
    TxnRequest request = Txn.of(Op.get(key)).encode(values);
    // Only Keel's own method reports the cluster's time.
    return of(new Request(Rpc.TXN, Kind.READ, request), TxnResponse.parser())
        .map(
            reply ->
                new TxnResult(reply, values)
                    .get(0)
                    .flatMap(KeyValue::expiresAt)
                    .map(
                        end ->
                            Duration.ofMillis(
                                Math.max(0, end.toEpochMilli() - reply.getTimeMs()))));
  }

  static <T> Operation<Optional<T>> get(Values values, Table<T> table, Object id, String[] fields) {
    return query(table.toGet(values, id, null, fields))
        .map(reply -> table.toValue(values, reply, List.of()));
  }

  /** The id and the TTL may be null. */
  static <T> Operation<Long> insert(Values values, Table<T> table, Object id, T row, Duration ttl) {
    return single(table.toInsert(values, id, row, ttl, null))
        .map(reply -> reply.getResponseInsert().getNumber());
  }

  static Operation<Void> update(Values values, Table<?> table, Object id, Update update) {
    return single(table.toUpdate(id, update.encode(table.typeIn(values), null), null))
        .map(reply -> null);
  }

  static <T> Operation<Row<T>> updateAndGet(
      Values values, Table<T> table, Object id, Update update) {
    RequestOp request =
        table.toUpdate(id, update.encode(table.typeIn(values), null).setReturnsRow(true), null);
    Object rowId = RowId.decode(request.getRequestUpdate().getId(), List.of());
    return single(request)
        .map(ResponseOp::getResponseUpdate)
        .map(reply -> table.toRow(values, rowId, reply::getValueBytes, Map.of()));
  }

  static Operation<Long> count(Values values, Table<?> table, Query query) {
    return query(query.encode(table, values, null).setCountOnly(true).build())
        .map(QueryResponse::getCount);
  }

  private static Operation<QueryResponse> query(QueryRequest request) {
    return single(RequestOp.newBuilder().setRequestQuery(request).build())
        .map(ResponseOp::getResponseQuery);
  }

  static <T> Operation<Optional<Task<T>>> claim(Values values, TaskQueue<T> queue) {
    TxnRequest request = TxnRequest.newBuilder().addSuccess(queue.toClaim()).build();
    return of(new Request(Rpc.TXN, Kind.CLAIM, request), TxnResponse.parser())
        .map(
            reply ->
                Optional.of(reply.getResponses(0).getResponseClaim())
                    .filter(ClaimResponse::hasTask)
                    .map(claim -> new Task<>(queue, claim.getTask(), values)));
  }

  static <T> Operation<Long> enqueue(Values values, TaskQueue<T> queue, T body, Duration delay) {
    return single(queue.toEnqueue(values.toJson(body, null), delay))
        .map(reply -> reply.getResponseInsert().getNumber());
  }

  /** The result says whether the task has become a dead letter. */
  static Operation<Boolean> settle(RequestOp settle) {
    return single(settle).map(reply -> reply.getResponseSettle().getIsDead());
  }

  static Operation<Optional<KeyValue>> leader(Caller caller, CharSequence election) {
    Values values = caller.values();
    return range(LockQueue.firstOf(caller, election))
        .map(reply -> reply.getKvsList().stream().findFirst().map(kv -> new KeyValue(kv, values)));
  }

  static Operation<TxnResult> commit(Values values, Txn txn) {
    return txn(txn.encode(values)).map(reply -> new TxnResult(reply, values));
  }

  static Operation<TxnResponse> txn(TxnRequest request) {
    boolean writes =
        request.getMode() != TxnRequest.Mode.PREVIEW
            && anyOperation(
                request,
                op -> !op.hasRequestRange() && !op.hasRequestQuery() && !op.hasRequestTxn());
    boolean isLong = anyOperation(request, Operation::readsRange);
    Kind kind = writes ? (isLong ? Kind.LONG_WRITE : Kind.WRITE) : (isLong ? Kind.SCAN : Kind.READ);
    return of(new Request(Rpc.TXN, kind, request), TxnResponse.parser());
  }

  private static boolean readsRange(RequestOp operation) {
    return !operation.getRequestRange().getRangeEnd().isEmpty()
        || !operation.getRequestQuery().getRangeEnd().isEmpty()
        || !operation.getRequestQuery().getTable().isEmpty();
  }

  private static Operation<ResponseOp> single(RequestOp operation) {
    return txn(TxnRequest.newBuilder().addSuccess(operation).build())
        .map(reply -> reply.getResponses(0));
  }

  private static boolean anyOperation(TxnRequest request, Predicate<RequestOp> test) {
    Predicate<RequestOp> matches =
        op -> test.test(op) || (op.hasRequestTxn() && anyOperation(op.getRequestTxn(), test));
    return request.getSuccessList().stream().anyMatch(matches)
        || request.getFailureList().stream().anyMatch(matches);
  }
}
