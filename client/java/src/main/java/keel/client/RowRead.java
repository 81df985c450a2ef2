package keel.client;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import keel.client.errors.KeelException;
import keel.client.internal.api.QueryRequest;
import keel.client.internal.api.QueryResponse;

/**
 * Names some rows of a table, so that one request can read them together with those of other
 * tables. It is immutable.
 *
 * <pre>{@code
 * var shop = SHOPS.byId(1, "tax");
 * var items = ITEMS.byIds(ids);
 * RowRead.Results found = txn.read(shop, items);
 * long tax = found.get(shop).orElseThrow().tax();
 * }</pre>
 *
 * @param <V> the type of its result
 */
public final class RowRead<V> {
  private final Table<?> table;
  private final List<?> ids;
  private final String[] fields;
  private final boolean isSingle;

  RowRead(Table<?> table, List<?> ids, String[] fields, boolean isSingle) {
    this.table = table;
    this.ids = List.copyOf(ids);
    this.fields = fields.clone();
    this.isSingle = isSingle;
  }

  Stream<QueryRequest> toGets(Values values, Object owner) {
    return ids.stream().map(id -> table.toGet(values, id, owner, fields));
  }

  /** The rows that {@link Transaction#read} has found. */
  public static final class Results {
    private final Map<RowRead<?>, Object> found = new HashMap<>();

    /** The replies are those to the gets of all reads, in their order. */
    Results(
        RowRead<?>[] reads,
        Iterator<QueryResponse> replies,
        Values values,
        List<Reference> inserts) {
      for (RowRead<?> read : reads) {
        List<Optional<?>> rows = new ArrayList<>();
        read.ids.forEach(id -> rows.add(read.table.toValue(values, replies.next(), inserts)));
        found.put(read, read.isSingle ? rows.get(0) : List.copyOf(rows));
      }
    }

    /** Returns the result for one of the arguments of that call. */
    @SuppressWarnings("unchecked") // Table.byId and byIds have chosen V to fit.
    public <V> V get(RowRead<V> read) {
      if (!found.containsKey(read)) {
        throw new KeelException.InvalidArgument("pass the same RowRead to read and to get");
      }
      return (V) found.get(read);
    }
  }
}
