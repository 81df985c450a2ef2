import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import keel.client.Bounds;
import keel.client.KeelClient;
import keel.client.Query;
import keel.client.Reference;
import keel.client.RowRead;
import keel.client.Table;
import keel.client.Task;
import keel.client.TaskQueue;
import keel.client.Update;
import keel.client.Workers;
import keel.client.errors.KeelException;

/** Runs the requests for tables and queues. */
final class Tables {
  record Order(String user, String item) {}

  record Shipment(Reference order) {}

  record Address(String city) {}

  record Narrow(long count, Address address) {}

  record Warehouse(long tax, long orders) {}

  record District(long tax, long next_order) {}

  record Customer(long discount) {}

  record Item(long price) {}

  record Stock(long count) {}

  record Bill(long total) {}

  private Tables() {}

  static ObjectNode insert(KeelClient client, JsonNode request) {
    return Wire.object("number", client.insert(table(request, Order.class), toOrder(request)));
  }

  static ObjectNode query(KeelClient client, JsonNode request) {
    Query query = Query.where("user", request.get("user").asText());
    var rows = client.query(table(request, Order.class), query).rows();
    return Wire.object("numbers", rows.stream().map(row -> row.id()).toList());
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

  static ObjectNode sell(KeelClient client, JsonNode request) {
    Table<Stock> stock = table(request, Stock.class);
    return client.transact(
        txn -> {
          txn.update(stock, 1, new Update().add("count", -1, Bounds.atLeast(0)));
          try {
            return Wire.object("sold", txn.get(stock, 1).isPresent());
          } catch (KeelException e) {
            client.update(stock, 1, new Update().add("count", 1));
            return Wire.object("sold", false);
          }
        });
  }

  static ObjectNode newOrder(KeelClient client, JsonNode request) {
    Table<Warehouse> warehouses = Table.of("warehouses", Warehouse.class);
    Table<District> districts = Table.of("districts", District.class);
    Table<Stock> stock = Table.of("stock", Stock.class);
    List<Long> ids = new ArrayList<>();
    request.get("items").forEach(id -> ids.add(id.asLong()));
    var warehouse = warehouses.byId(1, "tax");
    var district = districts.byId(1, "tax", "next_order");
    var customer = Table.of("customers", Customer.class).byId(1, "discount");
    var goods = Table.of("items", Item.class).byIds(ids);
    var counts = stock.byIds(ids);
    var runs = new AtomicInteger();
    client.transactWithoutResult(
        txn -> {
          RowRead.Results found = txn.read(warehouse, district, customer, goods, counts);
          if (runs.incrementAndGet() <= request.get("conflicts").asInt()) {
            client.update(districts, 1, new Update().add("next_order", 1));
          }
          District own = found.get(district).orElseThrow();
          long total = found.get(warehouse).orElseThrow().tax() + own.tax();
          total -= found.get(customer).orElseThrow().discount();
          for (int i = 0; i < ids.size(); i++) {
            total += found.get(goods).get(i).orElseThrow().price();
            long left = found.get(counts).get(i).orElseThrow().count();
            txn.update(stock, ids.get(i), new Update().set("count", left - 1));
          }
          txn.update(warehouses, 1, new Update().add("orders", 1));
          txn.update(districts, 1, new Update().add("next_order", 1));
          txn.insert(Table.of("orders", Bill.class), own.next_order(), new Bill(total));
        });
    return Wire.object("runs", runs.get());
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
