package keel.client;

import com.google.protobuf.ByteString;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.stream.Stream;
import keel.client.errors.KeelException;
import keel.client.internal.api.Compare;
import keel.client.internal.api.Compare.CompareTarget;
import keel.client.internal.api.QueryCondition;
import keel.client.internal.api.QueryRequest;
import keel.client.internal.api.QueryResponse;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.ResponseOp;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;
import keel.client.internal.etcdserverpb.Compare.CompareResult;
import keel.client.internal.etcdserverpb.RangeRequest;
import keel.client.internal.mvccpb.KeyValue;

/** The reads of one run of a transaction. All see one revision, and become its conditions. */
final class Snapshot {
  /** A server's default limit for the operations, and for the conditions, of a transaction. */
  static final int OPERATIONS_MAX = 128;

  private static final int PREFETCHES_MAX = 100;

  private final Function<TxnRequest, TxnResponse> send;
  private final Map<RequestOp, ResponseOp> fetched = new HashMap<>();
  private final Map<RequestOp, ResponseOp> used = new LinkedHashMap<>();
  private List<RequestOp> prefetches = List.of();
  private long revision;
  private boolean isCompacted;

  Snapshot(Function<TxnRequest, TxnResponse> send) {
    this.send = send;
  }

  /** Returns the snapshot of the next run, whose first request repeats this run's reads. */
  Snapshot next() {
    var next = new Snapshot(send);
    next.prefetches = used.keySet().stream().limit(PREFETCHES_MAX).toList();
    return next;
  }

  /** Returns whether a read has failed because the revision was compacted meanwhile. */
  boolean isCompacted() {
    return isCompacted;
  }

  boolean hasRead(ByteString key) {
    return used.containsKey(toRead(requestFor(key)));
  }

  /** Returns the stored key, or null. */
  KeyValue get(ByteString key) {
    List<KeyValue> found = list(requestFor(key));
    return found.isEmpty() ? null : found.get(0);
  }

  List<KeyValue> list(RangeRequest request) {
    return read(toRead(request)).getResponseRange().getKvsList();
  }

  QueryResponse query(QueryRequest request) {
    return read(RequestOp.newBuilder().setRequestQuery(request).build()).getResponseQuery();
  }

  /** Fetches these keys with as few requests as possible, so that their reads need no more. */
  void prefetch(List<ByteString> keys) {
    fetch(keys.stream().map(key -> toRead(requestFor(key))).toList());
  }

  /** Returns conditions that hold if no read would return anything else now. */
  List<Compare> toConditions() {
    List<Compare> conditions = new ArrayList<>();
    used.forEach(
        (read, reply) -> {
          RangeRequest request = read.getRequestRange();
          List<KeyValue> found = reply.getResponseRange().getKvsList();
          if (read.hasRequestQuery()) {
            conditions.add(isUnchanged(read.getRequestQuery(), reply.getResponseQuery()));
          } else if (request.getRangeEnd().isEmpty()) {
            long seen = found.isEmpty() ? 0 : found.get(0).getModRevision();
            conditions.add(isUnchanged(request.getKey(), seen));
          } else {
            addRangeConditions(request, found, conditions);
          }
        });
    return conditions;
  }

  private void addRangeConditions(
      RangeRequest request, List<KeyValue> found, List<Compare> conditions) {
    Compare.Builder range =
        Compare.newBuilder().setKey(request.getKey()).setRangeEnd(request.getRangeEnd());
    // The keys beyond a full page do not matter.
    if (request.getLimit() != 0 && found.size() == request.getLimit()) {
      ByteString last = found.get(found.size() - 1).getKey();
      if (request.getSortOrder() == RangeRequest.SortOrder.DESCEND) {
        range.setKey(last);
      } else {
        range.setRangeEnd(Range.successorOf(last));
      }
    }
    // The first condition finds puts, and the others find deletes.
    conditions.add(
        range
            .clone()
            .setTarget(CompareTarget.MOD)
            .setResult(CompareResult.LESS)
            .setModRevision(revision + 1)
            .build());
    if (!found.isEmpty()) {
      conditions.add(range.setTarget(CompareTarget.COUNT).setCount(found.size()).build());
    }
  }

  private ResponseOp read(RequestOp request) {
    fetch(List.of(request));
    return used.computeIfAbsent(request, fetched::get);
  }

  private void fetch(List<RequestOp> wanted) {
    List<RequestOp> missing =
        Stream.concat(prefetches.stream(), wanted.stream())
            .filter(request -> !fetched.containsKey(request))
            .distinct()
            .toList();
    prefetches = List.of();
    for (int i = 0; i < missing.size(); i += OPERATIONS_MAX) {
      fetchTogether(missing.subList(i, Math.min(missing.size(), i + OPERATIONS_MAX)));
    }
  }

  private void fetchTogether(List<RequestOp> requests) {
    TxnRequest.Builder txn = TxnRequest.newBuilder();
    for (RequestOp each : requests) {
      RequestOp.Builder read = each.toBuilder();
      if (read.hasRequestQuery()) {
        read.getRequestQueryBuilder().setRevision(revision);
      } else {
        read.getRequestRangeBuilder().setRevision(revision);
      }
      txn.addSuccess(read);
    }
    TxnResponse reply;
    try {
      reply = send.apply(txn.build());
    } catch (KeelException.Compacted e) {
      isCompacted = true;
      throw e;
    }
    if (revision == 0) {
      revision = reply.getHeader().getRevision();
    }
    for (int i = 0; i < requests.size(); i++) {
      fetched.put(requests.get(i), reply.getResponses(i));
    }
  }

  private static Compare isUnchanged(ByteString key, long modRevision) {
    return Compare.newBuilder()
        .setKey(key)
        .setTarget(CompareTarget.MOD)
        .setModRevision(modRevision)
        .build();
  }

  private static Compare isUnchanged(QueryRequest query, QueryResponse seen) {
    return Compare.newBuilder()
        .setTarget(CompareTarget.QUERY)
        .setQuery(QueryCondition.newBuilder().setQuery(query).setDigest(seen.getDigest()))
        .build();
  }

  private static RequestOp toRead(RangeRequest request) {
    return RequestOp.newBuilder().setRequestRange(request).build();
  }

  private static RangeRequest requestFor(ByteString key) {
    return RangeRequest.newBuilder().setKey(key).build();
  }
}
