package keel.client;

import com.google.protobuf.ByteString;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import keel.client.errors.KeelException;
import keel.client.internal.api.CreateTableRequest;
import keel.client.internal.api.Index;
import keel.client.internal.api.InsertRequest;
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
 * <p>The id of a row is a {@code long}, an {@code int}, a committed {@link Reference}, or text. The
 * type may lack fields that other programs write, and no call erases those.
 *
 * @param <T> the type of the rows, which Jackson must store as a JSON object
 */
public final class Table<T> {
  final CreateTableRequest definition;
  private final Class<T> type;
  private final Set<String> decimalFields;

  private Table(CreateTableRequest.Builder definition, Class<T> type) {
    this.definition = definition.build();
    this.type = Objects.requireNonNull(type);
    this.decimalFields = JsonCodec.findDecimalFields(type);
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

  void refuseDecimalField(String field) {
    if (decimalFields.contains(field)) {
      throw decimalError("the field " + field);
    }
  }

  static KeelException decimalError(String what) {
    return new KeelException.InvalidArgument(
        "cannot index or query "
            + what
            + " as a BigDecimal, which is stored as a string: \"9.5\" differs from \"9.50\" and"
            + " sorts after \"100\"; store an integer, such as cents");
  }

  Key keyOf(Object id) {
    return new Key(prefixOf(name()).concat(encodeId(id)));
  }

  static ByteString prefixOf(String name) {
    return Key.bytesOf(name + "/");
  }

  T decode(KeyValue row) {
    return row.json(type);
  }

  RowPage<T> decode(Values values, QueryResponse reply) {
    List<Row<T>> rows =
        reply.getRowsList().stream()
            .map(stored -> new KeyValue(stored, values))
            .map(row -> new Row<>(row.key().substring(name().length() + 1), decode(row)))
            .toList();
    return new RowPage<>(
        rows, Optional.of(reply.getCursor()).filter(at -> !at.isEmpty()).map(Query::showCursor));
  }

  /** The id and the TTL may be null. */
  RequestOp toInsert(Object id, Values.Json row, Duration ttl) {
    return RequestOp.newBuilder()
        .setRequestInsert(
            InsertRequest.newBuilder()
                .setTable(name())
                .setId(id == null ? ByteString.EMPTY : encodeId(id))
                .setValue(row.text())
                .addAllReferences(row.references())
                .setTtlMs(ttl == null ? 0 : Expiry.toPositiveMs("TTL", ttl)))
        .build();
  }

  RequestOp toUpdate(Object id, UpdateRequest.Builder update) {
    return RequestOp.newBuilder()
        .setRequestUpdate(update.setTable(name()).setId(encodeId(id)))
        .build();
  }

  private Table<T> withIndex(boolean isUnique, String[] fields) {
    List.of(fields).forEach(this::refuseDecimalField);
    Index.Builder index = Index.newBuilder().addAllFields(List.of(fields)).setUnique(isUnique);
    return new Table<>(definition.toBuilder().addIndexes(index), type);
  }

  private static ByteString encodeId(Object id) {
    if (id instanceof CharSequence text) {
      return Key.encode(text);
    }
    if (id instanceof PendingNumber number) {
      return Key.encode(Key.pad(number.value()));
    }
    if (id instanceof Long || id instanceof Integer) {
      return Key.encode(Key.pad(((Number) id).longValue()));
    }
    throw new KeelException.InvalidArgument(
        "invalid id of the type " + id.getClass().getName() + ": want a long, an int or text");
  }
}
