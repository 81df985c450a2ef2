package keel.client;

import com.google.protobuf.ByteString;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Function;
import keel.client.errors.KeelException;
import keel.client.internal.api.QueryRequest;
import keel.client.internal.api.QueryResponse;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.ResponseOp;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;

/**
 * The reads and writes of one run of a transaction, in their order. The cluster answers each read
 * on top of the earlier writes, and checks it in its place at the commit. See
 * docs/design/transactions.md.
 */
final class Steps {
  private static final int STEPS_MAX = 2_000;

  /** The references of this run have this owner. It is small, because they outlive the run. */
  final Object owner = new Object();

  /** The references of the inserts so far. */
  final List<Reference> inserts = new ArrayList<>();

  private final Function<TxnRequest, TxnResponse> send;
  private final TxnRequest.Builder commit = TxnRequest.newBuilder().setMode(TxnRequest.Mode.STEPS);
  private final List<Write> writes = new ArrayList<>();
  private final Map<Read, QueryResponse> fetched = new HashMap<>();
  private final Set<Read> used = new HashSet<>();
  private long revision;
  // A failed read ends the transaction, even if the function catches its error. Otherwise the
  // commit could accept a write that the function has seen refused.
  private RuntimeException failure;

  private record Write(
      RequestOp operation, int position, List<KeySpan> spans, Consumer<ResponseOp> onCommitted) {}

  /** A query, and the index of the last write that can change its result, or -1. */
  private record Read(QueryRequest query, int lastWrite) {
    boolean needsWrites() {
      return lastWrite >= 0 || query.getReferencesCount() > 0 || KeySpan.isPending(query.getKey());
    }
  }

  Steps(Function<TxnRequest, TxnResponse> send) {
    this.send = send;
  }

  /** Returns whether a read has failed because the revision was compacted meanwhile. */
  boolean isCompacted() {
    return failure instanceof KeelException.Compacted;
  }

  void write(RequestOp operation) {
    write(operation, reply -> {});
  }

  void write(RequestOp operation, Consumer<ResponseOp> onCommitted) {
    writes.add(new Write(operation, commit.getSuccessCount(), KeySpan.of(operation), onCommitted));
    commit.addSuccess(operation);
  }

  Reference insert(RequestOp operation) {
    var number = new Reference(owner, inserts.size());
    write(operation, reply -> number.value = reply.getResponseInsert().getNumber());
    inserts.add(number);
    return number;
  }

  QueryResponse read(QueryRequest query) {
    return read(List.of(query)).get(0);
  }

  List<QueryResponse> read(List<QueryRequest> queries) {
    throwIfFailed();
    List<Read> reads = queries.stream().map(this::toRead).toList();
    fetch(reads.stream().filter(read -> findOwnValue(read) == null).toList());
    return reads.stream().map(this::use).toList();
  }

  /** Returns false after a conflict. */
  boolean commit() {
    throwIfFailed();
    // The reads were made at one revision, so without writes there is nothing to check.
    if (writes.isEmpty()) {
      return true;
    }
    TxnResponse reply = send.apply(commit.build());
    if (reply.getSucceeded()) {
      writes.forEach(write -> write.onCommitted.accept(reply.getResponses(write.position)));
    }
    return reply.getSucceeded();
  }

  private void throwIfFailed() {
    if (failure != null) {
      throw failure;
    }
  }

  private Read toRead(QueryRequest query) {
    KeySpan span = KeySpan.of(query);
    int last = writes.size() - 1;
    while (last >= 0 && writes.get(last).spans.stream().noneMatch(span::overlaps)) {
      last--;
    }
    return new Read(query, last);
  }

  /** Returns the result of a get whose key was last put or deleted by this run, or else null. */
  private QueryResponse findOwnValue(Read read) {
    ByteString key = read.query.getKey();
    boolean isWholeKey =
        read.query.equals(
            QueryRequest.newBuilder().setKey(key).setIsRow(read.query.getIsRow()).build());
    if (read.lastWrite < 0 || !isWholeKey) {
      return null;
    }
    RequestOp last = writes.get(read.lastWrite).operation;
    QueryResponse.Builder result = QueryResponse.newBuilder();
    if (last.getRequestPut().getKey().equals(key)) {
      result.addRowsBuilder().setKey(key).setValue(last.getRequestPut().getValue());
      return result.build();
    }
    return last.getRequestDeleteRange().getKey().equals(key) ? result.build() : null;
  }

  private QueryResponse use(Read read) {
    QueryResponse result = fetched.get(read);
    if (result == null) {
      return findOwnValue(read);
    }
    if (used.add(read)) {
      commit.addSuccess(toStep(read.query.toBuilder().setDigest(result.getDigest())));
    }
    return result;
  }

  private void fetch(List<Read> wanted) {
    List<Read> missing =
        wanted.stream().filter(read -> !fetched.containsKey(read)).distinct().toList();
    List<Write> sent = missing.stream().anyMatch(Read::needsWrites) ? writes : List.of();
    int room = Math.max(1, STEPS_MAX - sent.size());
    for (int i = 0; i < missing.size(); i += room) {
      preview(sent, missing.subList(i, Math.min(missing.size(), i + room)));
    }
  }

  private void preview(List<Write> sent, List<Read> reads) {
    TxnRequest.Builder txn = TxnRequest.newBuilder().setMode(TxnRequest.Mode.PREVIEW);
    sent.forEach(write -> txn.addSuccess(write.operation));
    reads.forEach(read -> txn.addSuccess(toStep(read.query.toBuilder().setRevision(revision))));
    TxnResponse reply;
    try {
      reply = send.apply(txn.build());
    } catch (RuntimeException e) {
      failure = e;
      throw e;
    }
    if (revision == 0) {
      revision = reply.getHeader().getRevision();
    }
    for (int i = 0; i < reads.size(); i++) {
      fetched.put(reads.get(i), reply.getResponses(sent.size() + i).getResponseQuery());
    }
  }

  private static RequestOp toStep(QueryRequest.Builder query) {
    return RequestOp.newBuilder().setRequestQuery(query).build();
  }
}
