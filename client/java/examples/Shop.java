import java.time.Duration;
import keel.client.*;

public class Shop {
  record User(String name, String email) {}
  record Order(String user, String item, String status) {}

  static final Table<Order> ORDERS = Table.of("orders", Order.class).withIndex("user");

  public static void main(String[] args) {
    try (KeelClient keel = KeelClient.builder().endpoints("127.0.0.1:2379").build()) {
      keel.put("users/ann", new User("Ann", "ann@example.com")); // stored as JSON
      System.out.println(keel.get("users/ann", User.class).orElseThrow());
      keel.put("logins/f3a9", "ann", Expiry.after(Duration.ofMinutes(30)));

      keel.createTable(ORDERS); // does nothing if it exists
      keel.add("stock/teapot", 10);
      Reference order = keel.transact(txn -> { // all or none; calls on keel are not part of it
        txn.add("stock/teapot", -1, Bounds.atLeast(0)); // KeelException.OutOfRange if sold out
        return txn.insert(ORDERS, new Order("ann", "teapot", "new"));
      });
      keel.update(ORDERS, order, new Update().expect("status", "new").set("status", "paid"));

      Query newest = Query.where("user", "ann").descending().limit(20);
      for (Row<Order> row : keel.query(ORDERS, newest).rows()) {
        System.out.println(row.number() + " " + row.value());
      }
    }
  }
}
