package keel.client;

import com.google.protobuf.ByteString;
import java.util.Arrays;
import keel.client.errors.KeelException;
import keel.client.internal.api.QueryRequest;
import keel.client.internal.etcdserverpb.RangeRequest;

/**
 * A set of keys, and for reads also their order and number. It is immutable.
 *
 * <pre>{@code
 * Range.prefix("orders/").descending().limit(20).after(lastKeyOfThePreviousPage)
 * }</pre>
 */
public final class Range {
  /** The smallest key. As the end of a range it means that there is no end. */
  static final ByteString ZERO = ByteString.copyFrom(new byte[1]);

  private static final int PAGE_SIZE = 1_000;

  // It has the keys, the order, the revision, and the limit for all pages together.
  private final RangeRequest request;
  private final ByteString after;
  private final int pageSize;

  private Range(RangeRequest.Builder request, ByteString after, int pageSize) {
    this.request = request.build();
    this.after = after;
    this.pageSize = pageSize;
  }

  private Range(ByteString begin, ByteString end) {
    this(
        RangeRequest.newBuilder()
            .setKey(begin.isEmpty() ? ZERO : begin)
            .setRangeEnd(end)
            .setSkipCount(!end.isEmpty()),
        ByteString.EMPTY,
        PAGE_SIZE);
  }

  /** Returns the range of one key. */
  public static Range key(CharSequence key) {
    return new Range(Key.encode(key), ByteString.EMPTY);
  }

  /** Returns the keys that begin with the prefix. The empty prefix stands for all keys. */
  public static Range prefix(CharSequence prefix) {
    ByteString begin = Key.bytesOf(prefix);
    return new Range(begin, endOfPrefix(begin));
  }

  /** Returns the keys from {@code begin} up to {@code end}, which is excluded. */
  public static Range between(CharSequence begin, CharSequence end) {
    ByteString last = Key.encode(end);
    return last.equals(ZERO) ? empty() : new Range(Key.bytesOf(begin), last);
  }

  /** Reads the greatest key first. */
  public Range descending() {
    return new Range(
        request.toBuilder().setSortOrder(RangeRequest.SortOrder.DESCEND), after, pageSize);
  }

  /** Reads at most this number of keys, in all pages together. */
  public Range limit(long limit) {
    return new Range(request.toBuilder().setLimit(positive("limit", limit)), after, pageSize);
  }

  /** Reads only the keys that follow this whole key, which must be in the range, in its order. */
  public Range after(CharSequence key) {
    return new Range(request.toBuilder(), Key.bytesOf(key), pageSize);
  }

  /** Reads this number of keys with each request. The default is 1,000. */
  public Range pageSize(int size) {
    return new Range(request.toBuilder(), after, (int) positive("page size", size));
  }

  /** Reads the keys as they were at this revision, unless it has been compacted. */
  public Range atRevision(long revision) {
    return new Range(
        request.toBuilder().setRevision(positive("revision", revision)), after, pageSize);
  }

  @Override
  public String toString() {
    return "["
        + request.getKey().toStringUtf8()
        + ", "
        + request.getRangeEnd().toStringUtf8()
        + ")";
  }

  boolean hasRevision() {
    return request.getRevision() != 0;
  }

  /** Returns the request for all keys of the range. */
  RangeRequest toRequest() {
    if (after.isEmpty()) {
      return request;
    }
    ByteString begin = request.getKey();
    ByteString end = request.getRangeEnd().isEmpty() ? successorOf(begin) : request.getRangeEnd();
    if (compare(after, begin) < 0 || (!end.equals(ZERO) && compare(after, end) >= 0)) {
      throw new KeelException.InvalidArgument(
          "invalid after \"" + after.toStringUtf8() + "\": want a whole key within " + this);
    }
    if (request.getSortOrder() != RangeRequest.SortOrder.DESCEND) {
      begin = successorOf(after);
    } else if (after.equals(ZERO)) {
      return empty().request.toBuilder().setRevision(request.getRevision()).build();
    } else {
      end = after;
    }
    return request.toBuilder().setKey(begin).setRangeEnd(end).build();
  }

  QueryRequest toQuery() {
    RangeRequest keys = toRequest();
    return QueryRequest.newBuilder()
        .setKey(keys.getKey())
        .setRangeEnd(keys.getRangeEnd())
        .setReverse(keys.getSortOrder() == RangeRequest.SortOrder.DESCEND)
        .setLimit(keys.getLimit())
        .build();
  }

  RangeRequest toPageRequest() {
    long limit = request.getLimit() == 0 ? pageSize : Math.min(pageSize, request.getLimit());
    return toRequest().toBuilder().setLimit(limit).build();
  }

  /** Returns the request of a range that must be nothing but a set of keys. */
  RangeRequest toPlainRequest(String use) {
    if (request.getLimit() != 0
        || request.getRevision() != 0
        || request.getSortOrder() != RangeRequest.SortOrder.NONE) {
      throw new KeelException.InvalidArgument(
          "the range of " + use + " cannot have a limit, an order or a revision");
    }
    return toRequest();
  }

  /** Returns the rest of the range after a page, or null if the limit is reached. */
  Range rest(Key last, int count, long revision) {
    if (request.getLimit() == count) {
      return null;
    }
    long limit = request.getLimit() == 0 ? 0 : request.getLimit() - count;
    return new Range(
        request.toBuilder().setLimit(limit).setRevision(revision), Key.bytesOf(last), pageSize);
  }

  static ByteString successorOf(ByteString key) {
    return key.concat(ZERO);
  }

  static int compare(ByteString a, ByteString b) {
    return ByteString.unsignedLexicographicalComparator().compare(a, b);
  }

  static ByteString endOfPrefix(ByteString prefix) {
    byte[] end = prefix.toByteArray();
    for (int i = end.length - 1; i >= 0; i--) {
      if (++end[i] != 0) {
        return ByteString.copyFrom(Arrays.copyOf(end, i + 1));
      }
    }
    return ZERO;
  }

  private static Range empty() {
    return new Range(successorOf(ZERO), successorOf(ZERO));
  }

  static long positive(String name, long number) {
    if (number < 1) {
      throw new KeelException.InvalidArgument(
          "invalid " + name + " " + number + ": want 1 or more");
    }
    return number;
  }
}
