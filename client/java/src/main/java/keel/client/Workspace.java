package keel.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import com.google.protobuf.ByteString;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Objects;
import java.util.TreeMap;
import java.util.regex.Pattern;
import keel.client.internal.api.Compare;
import keel.client.internal.api.PutRequest;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;
import keel.client.internal.etcdserverpb.RangeRequest;
import keel.client.internal.mvccpb.KeyValue;

/**
 * The writes of one run of a transaction, laid over its {@link Snapshot}.
 *
 * <p>The cluster normally computes an add, which then causes no conflict. If the function needs the
 * sum earlier, the add becomes <i>local</i>: the client reads the counter and puts the sum. That
 * can change which keys the later writes name, so each read replays the log of the writes.
 */
final class Workspace {
  // These are the limits of a server, by default.
  private static final int OPERATIONS_MAX = 128;
  private static final int PLACEHOLDERS_MAX = 8;
  // Up to this size of all values, a commit may contain each value twice.
  private static final int REPEATED_VALUES_BYTES_MAX = 64 << 10;
  private static final Pattern COUNTER = Pattern.compile("-?[0-9]{1,20}");

  private final Snapshot snapshot;
  private final List<Write> log = new ArrayList<>();
  private final List<Add> adds = new ArrayList<>();
  private boolean isEtcd;

  private sealed interface Write {
    ByteString key();
  }

  /** A put, or a delete if the value is null. A null expiry keeps the one that the key has. */
  private record Put(ByteString key, ByteString value, Expiry expiry, boolean mustBeNew)
      implements Write {}

  private record Add(ByteString key, long delta, Bounds bounds, PendingNumber number, Sum sum)
      implements Write {}

  private static final class Sum {
    boolean isLocal;
    // The value is known once a replay has reached a local add.
    Long value;
  }

  /** The effect of all writes to one key. It has either an add for the cluster, or the rest. */
  private static final class Change {
    Add add;
    ByteString value;
    Expiry expiry;
    boolean mustBeNew;
  }

  Workspace(Snapshot snapshot) {
    this.snapshot = snapshot;
  }

  void put(ByteString key, ByteString value, Expiry expiry, boolean mustBeNew) {
    log.add(new Put(key, value, expiry, mustBeNew));
  }

  void delete(ByteString key) {
    log.add(new Put(key, null, Expiry.never(), false));
  }

  PendingNumber add(ByteString key, long delta, Bounds bounds) {
    var add = new Add(key, delta, bounds, new PendingNumber(), new Sum());
    log.add(add);
    adds.add(add);
    return add.number;
  }

  boolean hasWrites() {
    return !log.isEmpty();
  }

  /** Avoids what etcd lacks from now on. Returns false if it has already done so. */
  boolean fallBackToEtcd() {
    boolean wasEtcd = isEtcd;
    isEtcd = true;
    adds.forEach(add -> add.sum.isLocal = true);
    return !wasEtcd;
  }

  /** Makes the adds with a placeholder local. Returns false if there was none to change. */
  boolean makeNumbersLocal() {
    List<Add> numbered = adds.stream().filter(Workspace::isNumberedByCluster).toList();
    numbered.forEach(add -> add.sum.isLocal = true);
    return !numbered.isEmpty();
  }

  /** Reads a key or range as it would be after the writes so far. */
  List<KeyValue> read(Range wanted) {
    if (wanted.mentions(key -> findPlaceholder(key) >= 0)) {
      makeNumbersLocal();
    }
    NavigableMap<ByteString, Change> changes = replay();
    RangeRequest request = wanted.mapKeys(this::fillInSums).toRequest();
    for (Map.Entry<ByteString, Change> entry : changes.entrySet()) {
      if (makeReadable(entry.getKey(), entry.getValue(), request)) {
        return read(wanted);
      }
    }
    changes.keySet().removeIf(key -> !contains(request, key));
    return merge(request, changes);
  }

  /** Returns the request that writes all changes unless a key that was read has changed. */
  TxnRequest toCommit() {
    if (adds.stream().filter(Workspace::isNumberedByCluster).count() > PLACEHOLDERS_MAX) {
      makeNumbersLocal();
    }
    NavigableMap<ByteString, Change> changes = replay();
    TxnRequest.Builder txn = TxnRequest.newBuilder();
    // The adds come first, because their placeholders are valid only after them.
    for (Add add : adds) {
      if (!add.sum.isLocal) {
        String placeholder = add.number.placeholder == null ? "" : add.number.placeholder;
        var key = new Key(fillInSums(add.key));
        txn.addSuccess(Op.add(key, add.delta, add.bounds, placeholder).encode(null));
      }
    }
    long valuesBytes = 0;
    for (Map.Entry<ByteString, Change> entry : changes.entrySet()) {
      Change change = entry.getValue();
      valuesBytes += change.value == null ? 0 : change.value.size();
      if (change.mustBeNew && getStored(entry.getKey()) != null) {
        throw existsError(entry.getKey());
      }
    }
    boolean mayNest =
        valuesBytes <= REPEATED_VALUES_BYTES_MAX
            && Math.max(changes.size(), snapshot.toConditions(isEtcd).size()) < OPERATIONS_MAX - 1;
    changes.forEach(
        (key, change) -> {
          if (change.value != null) {
            txn.addSuccess(toPut(key, change, mayNest));
          } else if (change.add == null && !change.mustBeNew) {
            // A key that was created and deleted again must not delete an older numbered key.
            txn.addSuccess(Op.delete(new Key(key)).encode(null));
          }
        });
    return txn.addAllCompare(snapshot.toConditions(isEtcd)).build();
  }

  /** Refuses a result of the function that would still have a placeholder after the commit. */
  void checkResult(Object result) {
    List<String> placeholders =
        adds.stream().map(add -> add.number.placeholder).filter(Objects::nonNull).toList();
    if (placeholders.isEmpty() || result instanceof String) {
      return;
    }
    // The result may contain the numbers themselves, so they must not show their placeholders.
    adds.forEach(add -> add.number.resolve(0L));
    try {
      if (placeholders.stream().anyMatch(String.valueOf(result)::contains)) {
        throw new KeelException.InvalidArgument(
            "the function has returned an object with the placeholder of a number: return the"
                + " number itself or a String");
      }
    } finally {
      adds.forEach(add -> add.number.resolve(null));
    }
  }

  /** Replaces the placeholders in a result that is a String. Call it after the commit. */
  @SuppressWarnings("unchecked")
  <T> T fillInResult(T result) {
    for (Add add : adds) {
      if (add.number.placeholder != null && result instanceof String text) {
        result = (T) text.replace(add.number.placeholder, add.number.toString());
      }
    }
    return result;
  }

  void onCommitted(TxnResponse reply) {
    int index = 0;
    for (Add add : adds) {
      add.number.resolve(
          add.sum.isLocal
              ? add.sum.value
              : reply.getResponses(index++).getResponseAdd().getValue());
    }
  }

  private NavigableMap<ByteString, Change> replay() {
    NavigableMap<ByteString, Change> changes = new TreeMap<>(Range::compare);
    adds.forEach(add -> add.sum.value = null);
    for (Write write : log) {
      ByteString key = fillInSums(write.key());
      boolean isFirst = !changes.containsKey(key);
      Change change = changes.computeIfAbsent(key, unused -> new Change());
      // The cluster changes a key only once in a transaction.
      if (change.add != null) {
        change.add.sum.isLocal = true;
        return replay();
      }
      if (write instanceof Put put) {
        applyPut(put, key, isFirst, change);
      } else if (write instanceof Add add) {
        add.sum.isLocal |= !isFirst;
        // A counter under a numbered key can be neither read nor give a number itself.
        boolean needsKey = add.sum.isLocal || add.number.placeholder != null;
        boolean needsValue = change.value != null && findPlaceholder(change.value) >= 0;
        if ((needsValue || (needsKey && findPlaceholder(key) >= 0)) && makeNumbersLocal()) {
          return replay();
        }
        applyAdd(add, key, isFirst, change);
      }
    }
    return changes;
  }

  private void applyPut(Put put, ByteString key, boolean isFirst, Change change) {
    if (put.mustBeNew && change.value != null) {
      throw existsError(key);
    }
    change.mustBeNew |= put.mustBeNew && isFirst;
    change.value = put.value == null ? null : fillInSums(put.value);
    if (put.expiry != null) {
      change.expiry = put.expiry;
    }
  }

  // A local add follows the rules of the server, and uses its words.
  private void applyAdd(Add add, ByteString key, boolean isFirst, Change change) {
    if (!add.sum.isLocal) {
      change.add = add;
      return;
    }
    KeyValue stored = isFirst ? getStored(key) : null;
    ByteString old = stored != null ? stored.getValue() : change.value;
    long sum;
    try {
      sum = Math.addExact(old == null ? 0 : parseCounter(old, key), add.delta);
    } catch (ArithmeticException e) {
      throw new KeelException.OutOfRange("the counter would overflow 64 bits: " + quote(key));
    }
    if (sum < add.bounds.min() || sum > add.bounds.max()) {
      throw new KeelException.OutOfRange("the counter would be outside its bounds: " + quote(key));
    }
    if (sum < 0 && add.number.placeholder != null) {
      throw new KeelException.OutOfRange(
          "a negative number cannot replace a placeholder: " + quote(key));
    }
    add.sum.value = sum;
    change.value = ByteString.copyFromUtf8(Long.toString(sum));
  }

  /** Makes the adds local whose sums a read needs to see this change. Returns whether any were. */
  private boolean makeReadable(ByteString key, Change change, RangeRequest request) {
    int placeholderAt = findPlaceholder(key);
    if (placeholderAt >= 0) {
      RangeRequest numbered = Range.prefix(new Key(key.substring(0, placeholderAt))).toRequest();
      boolean overlaps =
          contains(request, numbered.getKey()) || contains(numbered, request.getKey());
      return overlaps && makeNumbersLocal();
    }
    if (!contains(request, key)) {
      return false;
    }
    if (change.add != null) {
      change.add.sum.isLocal = true;
      return true;
    }
    return change.value != null && findPlaceholder(change.value) >= 0 && makeNumbersLocal();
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
    boolean isNumbered = findPlaceholder(key) >= 0;
    boolean nests = change.expiry == null && mayNest && !isNumbered && !snapshot.hasRead(key);
    Expiry expiry = change.expiry;
    if (expiry == null) {
      KeyValue stored = nests ? null : getStored(key);
      expiry =
          stored == null
              ? Expiry.never()
              : new Expiry(0, stored.getExpiresAtMs(), stored.getLease());
    }
    PutRequest.Builder put = expiry.newPut().setKey(key).setValue(change.value);
    put.setCreateOnly(change.mustBeNew && isNumbered);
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

  /** Returns the stored key, or null. A key with a new number does not exist yet. */
  private KeyValue getStored(ByteString key) {
    return findPlaceholder(key) >= 0 ? null : snapshot.get(key);
  }

  /** Returns the position of the first placeholder that only the cluster can replace, or -1. */
  private int findPlaceholder(ByteString bytes) {
    return adds.stream()
        .filter(Workspace::isNumberedByCluster)
        .mapToInt(add -> bytes.toString(ISO_8859_1).indexOf(add.number.placeholder))
        .filter(position -> position >= 0)
        .min()
        .orElse(-1);
  }

  private ByteString fillInSums(ByteString bytes) {
    for (Add add : adds) {
      if (add.sum.value != null && add.number.placeholder != null) {
        String text = bytes.toString(ISO_8859_1);
        String filled = text.replace(add.number.placeholder, Key.pad(add.sum.value));
        bytes = ByteString.copyFrom(filled, ISO_8859_1);
      }
    }
    return bytes;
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

  private static boolean isNumberedByCluster(Add add) {
    return !add.sum.isLocal && add.number.placeholder != null;
  }

  private static boolean contains(RangeRequest range, ByteString key) {
    ByteString end = range.getRangeEnd();
    return end.isEmpty()
        ? key.equals(range.getKey())
        : Range.compare(key, range.getKey()) >= 0
            && (end.equals(Range.ZERO) || Range.compare(key, end) < 0);
  }

  private static KeelException existsError(ByteString key) {
    return new KeelException.AlreadyExists("the " + quote(key) + " already exists");
  }

  private static String quote(ByteString key) {
    return "key \"" + key.toStringUtf8() + "\"";
  }
}
