package keel.client;

import com.google.protobuf.ByteString;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.regex.Pattern;
import keel.client.internal.api.QueryRequest;
import keel.client.internal.api.RequestOp;

/**
 * The keys that a step of a transaction may read or write. The end is excluded, and {@link
 * Range#ZERO} stands for no end.
 */
record KeySpan(ByteString begin, ByteString end) {
  private static final Pattern PENDING_ID = Pattern.compile("/\\x00[0-9]+\\z");

  static KeySpan of(QueryRequest query) {
    if (!query.getTable().isEmpty()) {
      return ofPrefix(Table.prefixOf(query.getTable()));
    }
    return query.getRangeEnd().isEmpty()
        ? ofKey(query.getKey())
        : new KeySpan(query.getKey(), query.getRangeEnd());
  }

  static List<KeySpan> of(RequestOp write) {
    return switch (write.getRequestCase()) {
      case REQUEST_PUT -> List.of(ofKey(write.getRequestPut().getKey()));
      case REQUEST_DELETE_RANGE -> List.of(ofKey(write.getRequestDeleteRange().getKey()));
      case REQUEST_ADD -> List.of(ofKey(write.getRequestAdd().getKey()));
      case REQUEST_INSERT ->
          ofRow(write.getRequestInsert().getTable(), write.getRequestInsert().getId());
      case REQUEST_UPDATE ->
          ofRow(write.getRequestUpdate().getTable(), write.getRequestUpdate().getId());
      case REQUEST_ENQUEUE -> ofRow(write.getRequestEnqueue().getQueue(), ByteString.EMPTY);
      case REQUEST_SETTLE ->
          ofRow(
              write.getRequestSettle().getQueue(),
              Key.encode(Key.pad(write.getRequestSettle().getNumber())));
      default -> throw new AssertionError(write.getRequestCase());
    };
  }

  /** Returns whether the key ends with the pending id of an insert. */
  static boolean isPending(ByteString key) {
    return PENDING_ID.matcher(key.toString(StandardCharsets.ISO_8859_1)).find();
  }

  boolean overlaps(KeySpan other) {
    return beginsBefore(other.end) && other.beginsBefore(end);
  }

  private boolean beginsBefore(ByteString otherEnd) {
    return otherEnd.equals(Range.ZERO) || Range.compare(begin, otherEnd) < 0;
  }

  // Without an id, the row takes any number from the table's counter.
  private static List<KeySpan> ofRow(String table, ByteString id) {
    ByteString prefix = Table.prefixOf(table);
    return id.isEmpty()
        ? List.of(ofPrefix(prefix), ofKey(Key.encode("__keel/counters/" + table)))
        : List.of(ofKey(prefix.concat(id)));
  }

  // A pending id may become any number.
  private static KeySpan ofKey(ByteString key) {
    return isPending(key)
        ? ofPrefix(key.substring(0, key.toString(StandardCharsets.ISO_8859_1).lastIndexOf(0)))
        : new KeySpan(key, Range.successorOf(key));
  }

  private static KeySpan ofPrefix(ByteString prefix) {
    return new KeySpan(prefix, Range.endOfPrefix(prefix));
  }
}
