package keel.client;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BiConsumer;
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
  private final String orderBy;
  // Only a client can encode values, so the request is made when the query is sent.
  private final List<BiConsumer<QueryRequest.Builder, RowType>> options;

  private Query(
      Map<String, Object> equal,
      String orderBy,
      List<BiConsumer<QueryRequest.Builder, RowType>> options) {
    this.equal = equal;
    this.orderBy = orderBy;
    this.options = options;
  }

  /** Selects all rows. */
  public static Query all() {
    return new Query(Map.of(), "", List.of());
  }

  /** Selects the rows in which the field has this value. With null, they lack the field. */
  public static Query where(String field, Object value) {
    return all().and(field, value);
  }

  /** Selects only the rows in which this field has this value too. */
  public Query and(String field, Object value) {
    Map<String, Object> more = new HashMap<>(equal);
    more.put(field, value);
    return new Query(more, orderBy, options);
  }

  /** Orders the rows by the next field of the index. The bounds apply to this field. */
  public Query orderBy(String field) {
    return new Query(equal, field, options);
  }

  /** Allows this value and greater ones. */
  public Query atLeast(Object value) {
    return with((request, type) -> request.setAtLeast(encodeBound(request, type, value)));
  }

  /** Allows only greater values. */
  public Query above(Object value) {
    return with((request, type) -> request.setAbove(encodeBound(request, type, value)));
  }

  /** Allows this value and smaller ones. */
  public Query atMost(Object value) {
    return with((request, type) -> request.setAtMost(encodeBound(request, type, value)));
  }

  /** Allows only smaller values. */
  public Query below(Object value) {
    return with((request, type) -> request.setBelow(encodeBound(request, type, value)));
  }

  /** Returns the last row first. */
  public Query descending() {
    return with((request, type) -> request.setReverse(true));
  }

  /** Returns at most this number of rows, and a cursor if there are more. */
  public Query limit(long limit) {
    return with((request, type) -> request.setLimit(Range.positive("limit", limit)));
  }

  /** Continues after the page that had this {@link RowPage#cursor}. */
  public Query after(String cursor) {
    return with((request, type) -> request.setCursor(cursor));
  }

  /**
   * Reads only these fields, so the others have the type's defaults. In a transaction, a change of
   * another field is then no conflict.
   */
  public Query fields(String... fields) {
    List<String> names = List.of(fields);
    return with((request, type) -> request.addAllFields(names));
  }

  /** The owner is that of {@link Values#toJson}. */
  QueryRequest.Builder encode(Table<?> table, Values values, Object owner) {
    RowType type = table.typeIn(values);
    QueryRequest.Builder request = QueryRequest.newBuilder().setTable(table.name());
    equal.forEach((field, value) -> type.checkIndexed(field, value, owner));
    if (!equal.isEmpty()) {
      Values.Json json = type.complete.toJson(equal, owner);
      request.setEqual(json.text()).addAllReferences(json.references());
    }
    if (!orderBy.isEmpty()) {
      type.checkIndexed(orderBy, null, null);
      request.setOrderBy(orderBy);
    }
    options.forEach(option -> option.accept(request, type));
    request.getFieldsList().forEach(type::checkName);
    return request;
  }

  private static String encodeBound(QueryRequest.Builder request, RowType type, Object value) {
    // The cluster refuses a bound without an order.
    if (!request.getOrderBy().isEmpty()) {
      type.checkIndexed(request.getOrderBy(), value, null);
    }
    return type.complete.toJson(value, null).text();
  }

  private Query with(BiConsumer<QueryRequest.Builder, RowType> option) {
    var more = new ArrayList<>(options);
    more.add(option);
    return new Query(equal, orderBy, more);
  }
}
