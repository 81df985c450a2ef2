import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import keel.client.KeelClient;
import keel.client.Query;
import keel.client.Reference;
import keel.client.Table;
import keel.client.Task;
import keel.client.TaskQueue;
import keel.client.Update;
import keel.client.Workers;

/** Runs the requests for tables and queues. */
final class Tables {
  record Order(String user, String item) {}

  record Shipment(Reference order) {}

  record Address(String city) {}

  record Narrow(long count, Address address) {}

  private Tables() {}

  static ObjectNode insert(KeelClient client, JsonNode request) {
    return Wire.object("number", client.insert(table(request, Order.class), toOrder(request)));
  }

  static ObjectNode order(KeelClient client, JsonNode request) {
    Table<Order> orders = table(request, Order.class);
    Order order = toOrder(request);
    Reference number =
        client.transact(
            txn -> {
              if (request.has("most")
                  && txn.query(orders, Query.where("user", order.user())).rows().size()
                      >= request.get("most").asLong()) {
                return null;
              }
              Reference inserted = txn.insert(orders, order);
              txn.enqueue(queue(request), new Shipment(inserted));
              return inserted;
            });
    return Wire.object("number", number == null ? null : number.value());
  }

  static ObjectNode modify(KeelClient client, JsonNode request) {
    client.modify(
        table(request, Narrow.class),
        request.get("row").asLong(),
        row ->
            new Narrow(
                row.count() + 1,
                request.has("city") ? new Address(request.get("city").asText()) : row.address()));
    return Wire.object();
  }

  static ObjectNode finishTwice(KeelClient client, JsonNode request) {
    Task<Shipment> task = client.claim(queue(request), Duration.ZERO).orElseThrow();
    client.finish(task);
    client.finish(task);
    return Wire.object();
  }

  static Workers work(KeelClient client, JsonNode request) {
    Table<JsonNode> orders = table(request, JsonNode.class);
    return client.work(
        queue(request).withClaimDuration(Duration.ofMillis(request.get("claim_ms").asLong())),
        request.get("workers").asInt(),
        (task, txn) -> txn.update(orders, task.body().order(), new Update().add("shipped", 1)));
  }

  private static <T> Table<T> table(JsonNode request, Class<T> type) {
    return Table.of(request.get("table").asText(), type);
  }

  private static TaskQueue<Shipment> queue(JsonNode request) {
    return TaskQueue.of(request.get("queue").asText(), Shipment.class);
  }

  private static Order toOrder(JsonNode request) {
    return new Order(request.get("user").asText(), request.get("item").asText());
  }
}
