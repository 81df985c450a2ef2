package keel.client;

import com.google.protobuf.ByteString;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import keel.client.internal.api.Compare;
import keel.client.internal.api.Compare.CompareTarget;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;
import keel.client.internal.etcdserverpb.Compare.CompareResult;
import keel.client.internal.etcdserverpb.RangeRequest;
import keel.client.internal.mvccpb.KeyValue;

/** The reads of one run of a transaction. All see one revision, and become its conditions. */
final class Snapshot {
  // This is below a server's default limit of 128 operations.
  private static final int PREFETCHES_MAX = 100;

  private final Function<TxnRequest, TxnResponse> send;
  private final Map<RangeRequest, List<KeyValue>> fetched = new HashMap<>();
  private final Map<RangeRequest, List<KeyValue>> used = new LinkedHashMap<>();
  private List<RangeRequest> prefetches = List.of();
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
    return used.containsKey(requestFor(key));
  }

  /** Returns the stored key, or null. */
  KeyValue get(ByteString key) {
    List<KeyValue> found = list(requestFor(key));
    return found.isEmpty() ? null : found.get(0);
  }

  List<KeyValue> list(RangeRequest request) {
    if (!fetched.containsKey(request)) {
      fetch(request);
    }
    return used.computeIfAbsent(request, fetched::get);
  }

  /** Returns conditions that hold if no read would return anything else now. */
  List<Compare> toConditions(boolean isEtcd) {
    List<Compare> conditions = new ArrayList<>();
    used.forEach(
        (request, found) -> {
          if (request.getRangeEnd().isEmpty()) {
            long seen = found.isEmpty() ? 0 : found.get(0).getModRevision();
            conditions.add(isUnchanged(request.getKey(), seen));
          } else {
            addRangeConditions(request, found, isEtcd, conditions);
          }
        });
    return conditions;
  }

  private void addRangeConditions(
      RangeRequest request, List<KeyValue> found, boolean isEtcd, List<Compare> conditions) {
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
    if (isEtcd) {
      found.forEach(entry -> conditions.add(isUnchanged(entry.getKey(), entry.getModRevision())));
    } else if (!found.isEmpty()) {
      conditions.add(range.setTarget(CompareTarget.COUNT).setCount(found.size()).build());
    }
  }

  private void fetch(RangeRequest request) {
    List<RangeRequest> requests = new ArrayList<>(prefetches);
    prefetches = List.of();
    if (!requests.contains(request)) {
      requests.add(request);
    }
    TxnRequest.Builder txn = TxnRequest.newBuilder();
    for (RangeRequest each : requests) {
      txn.addSuccess(
          RequestOp.newBuilder().setRequestRange(each.toBuilder().setRevision(revision)));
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
      fetched.put(requests.get(i), reply.getResponses(i).getResponseRange().getKvsList());
    }
  }

  private static Compare isUnchanged(ByteString key, long modRevision) {
    return Compare.newBuilder()
        .setKey(key)
        .setTarget(CompareTarget.MOD)
        .setModRevision(modRevision)
        .build();
  }

  private static RangeRequest requestFor(ByteString key) {
    return RangeRequest.newBuilder().setKey(key).build();
  }
}
