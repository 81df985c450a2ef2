package keel.client;

import com.google.protobuf.ByteString;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.Supplier;
import keel.client.errors.KeelException;
import keel.client.internal.api.CreateTableRequest;
import keel.client.internal.api.Index;
import keel.client.internal.api.InsertRequest;
import keel.client.internal.api.QueryRequest;
import keel.client.internal.api.QueryResponse;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.UpdateRequest;

/**
 * The name of a table, the type of its rows, and its indexes. It is immutable, so keep it in a
 * constant, and pass it to the calls of a {@link KeelClient} or a {@link Transaction}.
 *
 * <pre>{@code
 * static final Table<Order> ORDERS = Table.of("orders", Order.class).withIndex("user");
 * }</pre>
 *
 * <p>The id of a row is a {@code long}, an {@code int}, a {@link Reference}, or text. The text
 * {@code "1"} is the number 1, so an id can come from a URL. A key that another program has written
 * with an unpadded number, such as {@code orders/42}, has the id {@code "=42"}.
 *
 * <p>The type may lack fields that other programs write, and no call erases those. Indexes, queries
 * and updates must use the type's fields, with values that fit them. A table of {@code Map} or
 * {@code JsonNode} accepts any field.
 *
 * @param <T> the type of the rows, which Jackson must store as a JSON object
 */
public final class Table<T> {
  // With this limit, the server ends a page before it gets too large for one reply.
  private static final long LIMIT_OF_SERVER = -1;

  private final CreateTableRequest definition;
  private final Class<T> type;

  private Table(CreateTableRequest.Builder definition, Class<T> type) {
    this.definition = definition.build();
    this.type = Objects.requireNonNull(type);
  }

  /** Describes a table without indexes. {@link KeelClient#createTable} creates it. */
  public static <T> Table<T> of(String name, Class<T> type) {
    return new Table<>(CreateTableRequest.newBuilder().setName(name), type);
  }

  /** Returns a copy with a further index, on one to three top-level fields of the JSON. */
  public Table<T> withIndex(String... fields) {
    return withIndex(false, fields);
  }

  /** Returns a copy with a further index, which refuses two rows with the same values. */
  public Table<T> withUniqueIndex(String... fields) {
    return withIndex(true, fields);
  }

  /** Returns the name. The keys of the rows begin with it and a slash. */
  public String name() {
    return definition.getName();
  }

  /** Names a row, or only the given fields of it, for {@link Transaction#read}. */
  public RowRead<Optional<T>> byId(Object id, String... fields) {
    return new RowRead<>(this, List.of(id), fields, true);
  }

  /** Like {@link #byId}, for many rows. The results have the order of the ids. */
  public RowRead<List<Optional<T>>> byIds(List<?> ids, String... fields) {
    return new RowRead<>(this, ids, fields, false);
  }

  RowType typeIn(Values values) {
    return values.rowType(type);
  }

  CreateTableRequest toDefinition(Values values) {
    for (Index index : definition.getIndexesList()) {
      index.getFieldsList().forEach(field -> typeIn(values).checkIndexed(field, null, null));
    }
    return definition;
  }

  /** The owner is that of {@link Values#toJson}, here and below. */
  Key keyOf(Object id, Object owner) {
    return new Key(prefixOf(name()).concat(RowId.encode(id, owner)));
  }

  static ByteString prefixOf(String name) {
    return Key.bytesOf(name + "/");
  }

  QueryRequest toGet(Values values, Object id, Object owner, String... fields) {
    List.of(fields).forEach(typeIn(values)::checkName);
    return QueryRequest.newBuilder()
        .setKey(Key.encode(keyOf(id, owner)))
        .addAllFields(List.of(fields))
        .setIsRow(true)
        .build();
  }

  /** The inserts are those of the transaction that has read the rows. */
  RowPage<T> toPage(Values values, QueryResponse reply, List<Reference> inserts) {
    Map<Integer, Map<String, Reference>> pending = new HashMap<>();
    for (QueryResponse.PendingField field : reply.getPendingFieldsList()) {
      pending
          .computeIfAbsent(field.getRow(), unused -> new HashMap<>())
          .put(field.getReference().getField(), inserts.get(field.getReference().getInsert()));
    }
    List<Row<T>> rows = new ArrayList<>();
    int prefixBytes = prefixOf(name()).size();
    for (var stored : reply.getRowsList()) {
      Object id = RowId.decode(stored.getKey().substring(prefixBytes), inserts);
      rows.add(toRow(values, id, stored::getValue, pending.getOrDefault(rows.size(), Map.of())));
    }
    return new RowPage<>(
        List.copyOf(rows), Optional.of(reply.getCursor()).filter(at -> !at.isEmpty()));
  }

  /** Reads the page of a query with a limit, and all pages of one without. */
  RowPage<T> readPages(
      Values values,
      QueryRequest.Builder query,
      Function<QueryRequest, QueryResponse> read,
      List<Reference> inserts) {
    if (query.getLimit() != 0) {
      return toPage(values, read.apply(query.build()), inserts);
    }
    List<Row<T>> rows = new ArrayList<>();
    query.setLimit(LIMIT_OF_SERVER);
    do {
      QueryResponse reply = read.apply(query.build());
      rows.addAll(toPage(values, reply, inserts).rows());
      query.setCursor(reply.getCursor());
    } while (!query.getCursor().isEmpty());
    return new RowPage<>(List.copyOf(rows), Optional.empty());
  }

  Optional<T> toValue(Values values, QueryResponse reply, List<Reference> inserts) {
    return toPage(values, reply, inserts).rows().stream().findFirst().map(Row::value);
  }

  Row<T> toRow(
      Values values, Object id, Supplier<ByteString> json, Map<String, Reference> pendingFields) {
    return new Row<>(
        id,
        () -> {
          try {
            return type.cast(typeIn(values).decode(json.get(), pendingFields));
          } catch (IOException e) {
            throw new KeelException.InvalidArgument(
                "cannot read %s as %s: %s"
                    .formatted(describeRow(id), type.getSimpleName(), e.getMessage()),
                e);
          }
        });
  }

  private String describeRow(Object id) {
    boolean isNew = id instanceof Reference reference && reference.value == null;
    return (isNew ? "a new row" : "the row " + id) + " of the table " + name();
  }

  /** The id and the TTL may be null. */
  RequestOp toInsert(Values values, Object id, T row, Duration ttl, Object owner) {
    Values.Json json = values.toJson(row, owner);
    return RequestOp.newBuilder()
        .setRequestInsert(
            InsertRequest.newBuilder()
                .setTable(name())
                .setId(id == null ? ByteString.EMPTY : RowId.encode(id, owner))
                .setValue(json.text())
                .addAllReferences(json.references())
                .setTtlMs(ttl == null ? 0 : Expiry.toPositiveMs("TTL", ttl)))
        .build();
  }

  RequestOp toUpdate(Object id, UpdateRequest.Builder update, Object owner) {
    return RequestOp.newBuilder()
        .setRequestUpdate(update.setTable(name()).setId(RowId.encode(id, owner)))
        .build();
  }

  private Table<T> withIndex(boolean isUnique, String[] fields) {
    Index.Builder index = Index.newBuilder().addAllFields(List.of(fields)).setUnique(isUnique);
    return new Table<>(definition.toBuilder().addIndexes(index), type);
  }
}
