import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.function.Supplier;
import keel.client.Condition;
import keel.client.KeelClient;
import keel.client.Lock;
import keel.client.Op;
import keel.client.PendingNumber;
import keel.client.Transaction;
import keel.client.Txn;
import keel.client.TxnResult;

/** Runs the requests `txn` and `transact`. */
final class Transactions {
  static ObjectNode txn(KeelClient client, JsonNode request, Function<String, Lock> locks) {
    List<Condition> conditions = new ArrayList<>();
    for (JsonNode each : request.path("if")) {
      conditions.add(
          each.has("held") ? locks.apply(each.get("held").asText()).held() : parse(each));
    }
    TxnResult result =
        client.commit(
            Txn.when(conditions.toArray(Condition[]::new))
                .then(toOperations(request.path("then")))
                .otherwise(toOperations(request.path("else"))));
    List<ObjectNode> results = new ArrayList<>();
    for (JsonNode step : request.path(result.succeeded() ? "then" : "else")) {
      results.add(
          switch (step.get("op").asText()) {
            case "get" -> Wire.showValue(result.get(results.size()));
            case "add" -> Wire.object("value", result.counter(results.size()));
            default -> Wire.object();
          });
    }
    return Wire.object("results", results)
        .put("succeeded", result.succeeded())
        .put("revision", result.revision());
  }

  static ObjectNode transact(KeelClient client, JsonNode request) {
    var runs = new AtomicInteger();
    List<Supplier<ObjectNode>> results =
        client.transact(
            txn -> {
              int run = runs.incrementAndGet();
              List<Supplier<ObjectNode>> found = new ArrayList<>();
              request.get("steps").forEach(step -> found.add(run(client, txn, step, run)));
              return found;
            });
    return Wire.object("results", results.stream().map(Supplier::get).toList())
        .put("runs", runs.get());
  }

  private static Condition parse(JsonNode condition) {
    CharSequence key = Wire.key(condition.get("key"));
    JsonNode to = condition.get("to");
    String is = condition.get("is").asText();
    String target = condition.get("target").asText();
    if (target.equals("value")) {
      return switch (is) {
        case "=" -> Condition.value(key).isEqualTo(Wire.bytes(to));
        case "!=" -> Condition.value(key).isNotEqualTo(Wire.bytes(to));
        case "<" -> Condition.value(key).isLessThan(Wire.bytes(to));
        default -> Condition.value(key).isGreaterThan(Wire.bytes(to));
      };
    }
    Condition.NumberSubject subject =
        switch (target) {
          case "version" -> Condition.version(key);
          case "create_revision" -> Condition.createRevision(key);
          default -> Condition.modRevision(key);
        };
    return switch (is) {
      case "=" -> subject.isEqualTo(to.asLong());
      case "!=" -> subject.isNotEqualTo(to.asLong());
      case "<" -> subject.isLessThan(to.asLong());
      default -> subject.isGreaterThan(to.asLong());
    };
  }

  private static Op[] toOperations(JsonNode steps) {
    List<Op> operations = new ArrayList<>();
    steps.forEach(step -> operations.add(toOperation(step)));
    return operations.toArray(Op[]::new);
  }

  private static Op toOperation(JsonNode step) {
    CharSequence key = Wire.key(step.get("key"));
    return switch (step.get("op").asText()) {
      case "get" -> Op.get(key);
      case "put" -> Op.put(key, Wire.bytes(step.get("value")), Wire.expiry(step));
      case "delete" -> Op.delete(key);
      case "add" -> Op.add(key, step.get("delta").asLong(), Wire.bounds(step));
      default -> throw new IllegalArgumentException("unknown step " + step);
    };
  }

  /** Runs a step. Its result can be read only after the commit. */
  private static Supplier<ObjectNode> run(
      KeelClient client, Transaction txn, JsonNode step, int run) {
    CharSequence key = step.has("key") ? Wire.key(step.get("key")) : null;
    ObjectNode result = Wire.object();
    switch (step.get("op").asText()) {
      case "get" -> result.setAll(Wire.showValue(txn.get(key)));
      case "put" -> {
        if (step.has("ttl_ms")) {
          txn.put(key, Wire.bytes(step.get("value")), Wire.expiry(step));
        } else {
          txn.put(key, Wire.bytes(step.get("value")));
        }
      }
      case "delete" -> txn.delete(key);
      case "add" -> {
        PendingNumber number = txn.add(key, step.get("delta").asLong(), Wire.bounds(step));
        return () -> result.put("value", number.value());
      }
      case "list" ->
          result.putPOJO(
              "values",
              txn.list(Wire.range(step)).stream().map(entry -> Wire.show(entry.bytes())).toList());
      case "append" ->
          txn.put(key, txn.get(key, String.class).orElse("") + step.get("value").asText());
      case "interfere" -> {
        if (run <= step.get("runs").asLong()) {
          client.put(key, Wire.bytes(step.get("value")));
        }
      }
      case "fail" -> throw new IllegalStateException("the function has failed");
      default -> throw new IllegalArgumentException("unknown step " + step);
    }
    return () -> result;
  }
}
