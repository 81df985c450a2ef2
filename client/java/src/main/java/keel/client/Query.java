package keel.client;

import com.google.protobuf.ByteString;
import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.BiConsumer;
import keel.client.errors.KeelException;
import keel.client.internal.api.QueryRequest;

/**
 * Selects rows by an index: values for its first fields, and perhaps the next field as the order,
 * with bounds. Rows with equal values are ordered by their ids. It is immutable.
 *
 * <pre>{@code
 * Query.where("user", "ann").orderBy("cents").atLeast(500).descending().limit(20)
 * }</pre>
 */
public final class Query {
  private final Map<String, Object> equal;
  // Only a client can encode values, so the request is made when the query is sent.
  private final List<BiConsumer<QueryRequest.Builder, Values>> options;

  private Query(Map<String, Object> equal, List<BiConsumer<QueryRequest.Builder, Values>> options) {
    this.equal = equal;
    this.options = options;
  }

  /** Selects all rows. */
  public static Query all() {
    return new Query(Map.of(), List.of());
  }

  /** Selects the rows in which the field has this value. */
  public static Query where(String field, Object value) {
    return all().and(field, value);
  }

  /** Selects only the rows in which this field has this value too. */
  public Query and(String field, Object value) {
    Map<String, Object> more = new HashMap<>(equal);
    more.put(field, value);
    return new Query(more, options);
  }

  /** Orders the rows by the next field of the index. The bounds apply to this field. */
  public Query orderBy(String field) {
    return with((request, values) -> request.setOrderBy(field));
  }

  /** Allows this value and greater ones. */
  public Query atLeast(Object value) {
    return with((request, values) -> request.setAtLeast(encodeBound(values, value)));
  }

  /** Allows only greater values. */
  public Query above(Object value) {
    return with((request, values) -> request.setAbove(encodeBound(values, value)));
  }

  /** Allows this value and smaller ones. */
  public Query atMost(Object value) {
    return with((request, values) -> request.setAtMost(encodeBound(values, value)));
  }

  /** Allows only smaller values. */
  public Query below(Object value) {
    return with((request, values) -> request.setBelow(encodeBound(values, value)));
  }

  /** Returns the last row first. */
  public Query descending() {
    return with((request, values) -> request.setReverse(true));
  }

  /** Returns at most this number of rows, and a cursor if there are more. */
  public Query limit(long limit) {
    return with((request, values) -> request.setLimit(Range.positive("limit", limit)));
  }

  /** Continues after the page that had this {@link RowPage#cursor}. */
  public Query after(String cursor) {
    return with((request, values) -> request.setCursor(parseCursor(cursor)));
  }

  QueryRequest encode(Table<?> table, Values values) {
    QueryRequest.Builder request = QueryRequest.newBuilder().setTable(table.name());
    equal.keySet().forEach(table::refuseDecimalField);
    equal.values().forEach(Query::refuseDecimal);
    if (!equal.isEmpty()) {
      request.setEqual(values.toJson(equal, null).text());
    }
    options.forEach(option -> option.accept(request, values));
    table.refuseDecimalField(request.getOrderBy());
    return request.build();
  }

  private static String encodeBound(Values values, Object value) {
    refuseDecimal(value);
    return values.toJson(value, null).text();
  }

  private static void refuseDecimal(Object value) {
    if ((value instanceof Optional<?> optional ? optional.orElse(null) : value)
        instanceof BigDecimal) {
      throw Table.decimalError("a value");
    }
  }

  static String showCursor(ByteString cursor) {
    return Base64.getUrlEncoder().withoutPadding().encodeToString(cursor.toByteArray());
  }

  private static ByteString parseCursor(String cursor) {
    try {
      return ByteString.copyFrom(Base64.getUrlDecoder().decode(cursor));
    } catch (IllegalArgumentException e) {
      throw new KeelException.InvalidArgument("invalid cursor: pass that of the previous page");
    }
  }

  private Query with(BiConsumer<QueryRequest.Builder, Values> option) {
    var more = new ArrayList<>(options);
    more.add(option);
    return new Query(equal, more);
  }
}
