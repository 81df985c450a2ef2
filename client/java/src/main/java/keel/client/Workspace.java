package keel.client;

import com.google.protobuf.ByteString;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Pattern;
import keel.client.errors.KeelException;
import keel.client.internal.api.Compare;
import keel.client.internal.api.InsertRequest;
import keel.client.internal.api.PutRequest;
import keel.client.internal.api.QueryRequest;
import keel.client.internal.api.QueryResponse;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.ResponseOp;
import keel.client.internal.api.SettleRequest;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;
import keel.client.internal.api.UpdateRequest;
import keel.client.internal.etcdserverpb.RangeRequest;
import keel.client.internal.mvccpb.KeyValue;

/**
 * The writes of one run of a transaction, laid over its {@link Snapshot}.
 *
 * <p>The cluster normally computes an add, which then causes no conflict. If the function also
 * reads, puts or deletes the counter, that becomes <i>local</i>: the client reads it and puts the
 * sum. That changes the earlier adds too, so each read replays the log of the writes.
 *
 * <p>Only the cluster computes the operations on tables, so the function cannot read their effects.
 */
final class Workspace {
  // Up to this size of all values, a commit may contain each value twice.
  private static final int REPEATED_VALUES_BYTES_MAX = 64 << 10;
  private static final Pattern COUNTER = Pattern.compile("-?[0-9]{1,20}");

  /** The references of this run have this owner. It is small, because they outlive the run. */
  final Object owner = new Object();

  private final Snapshot snapshot;
  private final List<Write> log = new ArrayList<>();
  private final Set<ByteString> localCounters = new HashSet<>();
  // The numbers that the reply to the commit gives, by the positions of their operations.
  private final Map<Integer, PendingNumber> numbers = new HashMap<>();
  private int inserts;

  private sealed interface Write {}

  /** A put, or a delete if the value is null. A null expiry keeps the one that the key has. */
  private record Put(ByteString key, ByteString value, Expiry expiry, boolean mustBeNew)
      implements Write {}

  private record Add(ByteString key, long delta, Bounds bounds, PendingNumber number)
      implements Write {}

  /** An operation on a table or a queue. The id is empty if it gives the row a new number. */
  private record RowWrite(String table, ByteString id, RequestOp operation, PendingNumber number)
      implements Write {}

  /** The effect of all puts, deletes and local adds on one key. */
  private static final class Change {
    Write last;
    final Map<PendingNumber, Long> sums = new IdentityHashMap<>();
    ByteString value;
    Expiry expiry;
    boolean mustBeNew;
  }

  Workspace(Snapshot snapshot) {
    this.snapshot = snapshot;
  }

  void put(ByteString key, ByteString value, Expiry expiry, boolean mustBeNew) {
    localCounters.add(key);
    log.add(new Put(key, value, expiry, mustBeNew));
  }

  void delete(ByteString key) {
    put(key, null, Expiry.never(), false);
  }

  PendingNumber add(ByteString key, long delta, Bounds bounds) {
    var add = new Add(key, delta, bounds, new PendingNumber());
    log.add(add);
    return add.number;
  }

  Reference insert(RequestOp operation) {
    var number = new Reference(owner, inserts++);
    InsertRequest insert = operation.getRequestInsert();
    log.add(new RowWrite(insert.getTable(), insert.getId(), operation, number));
    return number;
  }

  void update(RequestOp operation) {
    UpdateRequest update = operation.getRequestUpdate();
    log.add(new RowWrite(update.getTable(), update.getId(), operation, null));
  }

  PendingNumber enqueue(RequestOp operation) {
    var number = new PendingNumber();
    String queue = operation.getRequestEnqueue().getQueue();
    log.add(new RowWrite(queue, ByteString.EMPTY, operation, number));
    return number;
  }

  void settle(RequestOp operation) {
    SettleRequest settle = operation.getRequestSettle();
    ByteString id = Key.encode(Key.pad(settle.getNumber()));
    log.add(new RowWrite(settle.getQueue(), id, operation, null));
  }

  boolean hasWrites() {
    return !log.isEmpty();
  }

  /** Reads a key or range as it would be after the writes so far. */
  List<KeyValue> read(RangeRequest request) {
    for (Write write : log) {
      if (write instanceof Add add && contains(request, add.key)) {
        localCounters.add(add.key);
      } else if (write instanceof RowWrite row && affects(row, request)) {
        throw readAfterWriteError(row.table);
      }
    }
    NavigableMap<ByteString, Change> changes = replay();
    changes.keySet().removeIf(key -> !contains(request, key));
    return merge(request, changes);
  }

  QueryResponse query(QueryRequest request) {
    ByteString prefix = Table.prefixOf(request.getTable());
    for (Write write : log) {
      if ((write instanceof Put put && put.key.startsWith(prefix))
          || (write instanceof RowWrite row && row.table.equals(request.getTable()))) {
        throw readAfterWriteError(request.getTable());
      }
    }
    return snapshot.query(request);
  }

  /** Returns the request that writes all changes unless something that was read has changed. */
  TxnRequest toCommit() {
    NavigableMap<ByteString, Change> changes = replay();
    long valuesBytes = 0;
    for (Map.Entry<ByteString, Change> entry : changes.entrySet()) {
      Change change = entry.getValue();
      valuesBytes += change.value == null ? 0 : change.value.size();
      if (change.mustBeNew && snapshot.get(entry.getKey()) != null) {
        throw existsError(entry.getKey());
      }
    }
    long operations = changes.size() + log.stream().filter(write -> !isLocal(write)).count();
    boolean mayNest =
        valuesBytes <= REPEATED_VALUES_BYTES_MAX
            && Math.max(operations, snapshot.toConditions().size()) < Snapshot.OPERATIONS_MAX - 1;
    TxnRequest.Builder txn = TxnRequest.newBuilder();
    numbers.clear();
    for (Write write : log) {
      if (write instanceof RowWrite row) {
        numbers.put(txn.getSuccessCount(), row.number);
        txn.addSuccess(row.operation);
      } else if (write instanceof Add add && !isLocal(add)) {
        numbers.put(txn.getSuccessCount(), add.number);
        txn.addSuccess(Op.add(new Key(add.key), add.delta, add.bounds).encode(null));
      } else {
        ByteString key = keyOf(write);
        Change change = changes.get(key);
        if (change.last == write && change.value != null) {
          txn.addSuccess(toPut(key, change, mayNest));
        } else if (change.last == write) {
          txn.addSuccess(Op.delete(new Key(key)).encode(null));
        }
      }
    }
    return txn.addAllCompare(snapshot.toConditions()).build();
  }

  void onCommitted(TxnResponse reply) {
    for (Change change : replay().values()) {
      change.sums.forEach((number, sum) -> number.value = sum);
    }
    numbers.forEach(
        (position, number) -> {
          ResponseOp result = reply.getResponses(position);
          if (result.hasResponseAdd()) {
            number.value = result.getResponseAdd().getValue();
          } else if (result.hasResponseInsert()) {
            number.value = result.getResponseInsert().getNumber();
          }
        });
  }

  private boolean isLocal(Write write) {
    return write instanceof Put || (write instanceof Add add && localCounters.contains(add.key));
  }

  private NavigableMap<ByteString, Change> replay() {
    NavigableMap<ByteString, Change> changes = new TreeMap<>(Range::compare);
    for (Write write : log) {
      if (isLocal(write)) {
        Change change = changes.computeIfAbsent(keyOf(write), unused -> new Change());
        if (write instanceof Put put) {
          applyPut(put, change);
        } else {
          applyAdd((Add) write, change);
        }
        change.last = write;
      }
    }
    return changes;
  }

  private void applyPut(Put put, Change change) {
    if (put.mustBeNew && change.value != null) {
      throw existsError(put.key);
    }
    change.mustBeNew |= put.mustBeNew && change.last == null;
    change.value = put.value;
    if (put.expiry != null) {
      change.expiry = put.expiry;
    }
  }

  // A local add follows the rules of the server, and uses its words.
  private void applyAdd(Add add, Change change) {
    ByteString key = add.key;
    KeyValue stored = change.last == null ? snapshot.get(key) : null;
    ByteString old = stored != null ? stored.getValue() : change.value;
    long sum;
    try {
      sum = Math.addExact(old == null ? 0 : parseCounter(old, key), add.delta);
    } catch (ArithmeticException e) {
      throw new KeelException.OutOfRange("the counter would overflow 64 bits: " + quote(key));
    }
    if (sum < add.bounds.min() || sum > add.bounds.max()) {
      String bound = sum < add.bounds.min() ? "min " + add.bounds.min() : "max " + add.bounds.max();
      throw new KeelException.OutOfRange(
          "the counter would be outside its bounds (value %s, delta %s, %s): %s"
              .formatted(sum - add.delta, add.delta, bound, quote(key)));
    }
    change.sums.put(add.number, sum);
    change.value = ByteString.copyFromUtf8(Long.toString(sum));
  }

  private List<KeyValue> merge(RangeRequest request, Map<ByteString, Change> own) {
    NavigableMap<ByteString, KeyValue> merged = new TreeMap<>(Range::compare);
    long limit = request.getLimit() == 0 ? Long.MAX_VALUE : request.getLimit();
    if (own.isEmpty() || !request.getRangeEnd().isEmpty()) {
      // Each own delete may take one key out of the page.
      long deletes = own.values().stream().filter(change -> change.value == null).count();
      long fetchLimit = limit < Long.MAX_VALUE - deletes ? limit + deletes : 0;
      for (KeyValue stored : snapshot.list(request.toBuilder().setLimit(fetchLimit).build())) {
        merged.put(stored.getKey(), stored);
      }
    }
    own.forEach(
        (key, change) -> {
          if (change.value == null) {
            merged.remove(key);
          } else {
            merged.put(key, KeyValue.newBuilder().setKey(key).setValue(change.value).build());
          }
        });
    boolean isDescending = request.getSortOrder() == RangeRequest.SortOrder.DESCEND;
    return (isDescending ? merged.descendingMap() : merged).values().stream().limit(limit).toList();
  }

  private RequestOp.Builder toPut(ByteString key, Change change, boolean mayNest) {
    boolean nests = change.expiry == null && mayNest && !snapshot.hasRead(key);
    Expiry expiry = change.expiry;
    if (expiry == null) {
      KeyValue stored = nests ? null : snapshot.get(key);
      expiry =
          stored == null
              ? Expiry.never()
              : new Expiry(0, stored.getExpiresAtMs(), stored.getLease());
    }
    PutRequest.Builder put = expiry.newPut().setKey(key).setValue(change.value);
    if (!nests) {
      return RequestOp.newBuilder().setRequestPut(put);
    }
    // The cluster keeps the expiry of a key that was not read, which saves a call and conflicts.
    Compare exists = Condition.exists(new Key(key)).encode(null);
    return RequestOp.newBuilder()
        .setRequestTxn(
            TxnRequest.newBuilder()
                .addCompare(exists)
                .addSuccess(RequestOp.newBuilder().setRequestPut(put.clone().setIgnoreLease(true)))
                .addFailure(RequestOp.newBuilder().setRequestPut(put)));
  }

  private static long parseCounter(ByteString value, ByteString key) {
    String text = value.toStringUtf8();
    try {
      if (COUNTER.matcher(text).matches()) {
        return Long.parseLong(text);
      }
    } catch (NumberFormatException e) {
      // The number has more than 64 bits.
    }
    throw new KeelException.InvalidArgument(
        "the value is not a decimal 64-bit number: " + quote(key));
  }

  private static ByteString keyOf(Write write) {
    return write instanceof Put put ? put.key : ((Add) write).key;
  }

  private static boolean affects(RowWrite row, RangeRequest read) {
    ByteString prefix = Table.prefixOf(row.table);
    return read.getRangeEnd().isEmpty()
        ? read.getKey().equals(prefix.concat(row.id))
        : read.getKey().startsWith(prefix) || contains(read, prefix);
  }

  private static boolean contains(RangeRequest range, ByteString key) {
    ByteString end = range.getRangeEnd();
    return end.isEmpty()
        ? key.equals(range.getKey())
        : Range.compare(key, range.getKey()) >= 0
            && (end.equals(Range.ZERO) || Range.compare(key, end) < 0);
  }

  private static KeelException existsError(ByteString key) {
    return new KeelException.AlreadyExists("the key already exists: " + quote(key));
  }

  private static KeelException readAfterWriteError(String table) {
    return new KeelException.InvalidArgument(
        "a transaction cannot read what it has written to the table " + table + ": read first");
  }

  private static String quote(ByteString key) {
    return "key \"" + key.toStringUtf8() + "\"";
  }
}
