import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import keel.client.KeelClient;
import keel.client.Query;
import keel.client.Range;
import keel.client.Reference;
import keel.client.Table;
import keel.client.Transaction;
import keel.client.Update;

/** One run of the program of the request `steps`. */
final class Program {
  private final Transaction txn;
  // The reference of each insert, or the id that it has named.
  private final List<Object> inserts = new ArrayList<>();

  private Program(Transaction txn) {
    this.txn = txn;
  }

  static ObjectNode run(KeelClient client, JsonNode request) {
    return client.transact(
        txn -> {
          var program = new Program(txn);
          List<Object> results = new ArrayList<>();
          request.get("program").forEach(step -> results.add(program.runStep(step)));
          return Wire.object("results", results);
        });
  }

  private Object runStep(JsonNode step) {
    String key = step.path("key").asText();
    Table<Object> table = Table.of(step.path("table").asText(), Object.class);
    Object id = step.hasNonNull("id") ? toValue(step.get("id")) : null;
    switch (step.get("do").asText()) {
      case "put" -> txn.put(key, step.get("value").asText());
      case "delete" -> txn.delete(key);
      case "add" -> txn.add(key, step.get("delta").asLong());
      case "insert" -> insert(table, id, toFields(step.get("row")));
      case "update" -> txn.update(table, id, toUpdate(step));
      case "delete_row" -> txn.delete(table, id);
      default -> {
        return read(step, table, id);
      }
    }
    return null;
  }

  private Object read(JsonNode step, Table<Object> table, Object id) {
    return switch (step.get("do").asText()) {
      case "get" -> txn.get(step.get("key").asText(), String.class).orElse(null);
      case "scan" ->
          txn.list(toRange(step)).stream()
              .map(entry -> List.of(entry.key(), entry.text()))
              .toList();
      case "get_row" ->
          txn.get(table, id, toNames(step.path("fields"))).map(this::showRow).orElse(null);
      case "query" ->
          txn.query(table, toQuery(step)).rows().stream()
              .map(row -> List.of(show(row.id()), showRow(row.value())))
              .toList();
      case "count" -> txn.count(table, toQuery(step));
      default -> throw new IllegalArgumentException("unknown step " + step);
    };
  }

  private void insert(Table<Object> table, Object id, Object row) {
    if (id == null) {
      inserts.add(txn.insert(table, row));
    } else {
      txn.insert(table, id, row);
      inserts.add(id);
    }
  }

  private static Range toRange(JsonNode step) {
    Range range = Range.prefix(step.get("prefix").asText());
    range = step.path("reverse").asBoolean() ? range.descending() : range;
    return step.path("limit").asLong() == 0 ? range : range.limit(step.get("limit").asLong());
  }

  private Query toQuery(JsonNode step) {
    Query query = Query.all().fields(toNames(step.path("fields")));
    for (var field : toFields(step.path("equal")).entrySet()) {
      query = query.and(field.getKey(), field.getValue());
    }
    query = step.hasNonNull("order_by") ? query.orderBy(step.get("order_by").asText()) : query;
    query = step.path("reverse").asBoolean() ? query.descending() : query;
    return step.path("limit").asLong() == 0 ? query : query.limit(step.get("limit").asLong());
  }

  private Update toUpdate(JsonNode step) {
    var update = new Update();
    for (var field : toFields(step.path("set")).entrySet()) {
      update = update.set(field.getKey(), field.getValue());
    }
    for (var field : toFields(step.path("expect")).entrySet()) {
      update = update.expect(field.getKey(), field.getValue());
    }
    for (String field : toNames(step.path("remove"))) {
      update = update.remove(field);
    }
    for (var field : step.path("add").properties()) {
      update = update.add(field.getKey(), field.getValue().asLong());
    }
    return update;
  }

  private static String[] toNames(JsonNode names) {
    return names.isArray() ? Wire.JSON.convertValue(names, String[].class) : new String[0];
  }

  private Map<String, Object> toFields(JsonNode object) {
    Map<String, Object> fields = new HashMap<>();
    object.properties().forEach(field -> fields.put(field.getKey(), toValue(field.getValue())));
    return fields;
  }

  private Object toValue(JsonNode value) {
    return value.has("insert")
        ? inserts.get(value.get("insert").asInt())
        : Wire.JSON.convertValue(value, Object.class);
  }

  private Object showRow(Object row) {
    Map<Object, Object> shown = new HashMap<>();
    ((Map<?, ?>) row).forEach((field, value) -> shown.put(field, show(value)));
    return shown;
  }

  private Object show(Object value) {
    return value instanceof Reference ? Map.of("insert", inserts.indexOf(value)) : value;
  }
}
