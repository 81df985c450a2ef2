import java.time.Duration;
import keel.client.*;

public class Shop {
  record User(String name, String email) {}
  record Order(String user, String item) {}

  public static void main(String[] args) {
    try (KeelClient keel = KeelClient.builder().endpoints("127.0.0.1:2379").build()) {
      keel.put("users/ann", new User("Ann", "ann@example.com")); // stored as JSON
      System.out.println(keel.get("users/ann", User.class).orElseThrow());
      keel.put("logins/f3a9", "ann", Expiry.after(Duration.ofMinutes(30)));

      keel.add("stock/teapot", 10);
      PendingNumber number = keel.transact(txn -> { // all or none; calls on keel are not part of it
        txn.add("stock/teapot", -1, Bounds.atLeast(0)); // KeelException.OutOfRange if sold out
        PendingNumber next = txn.add("last-order", 1);
        txn.put("orders/ann/" + next, new Order("ann", "teapot"));
        return next;
      });
      System.out.println("order " + number.value());
      for (KeyValue order : keel.list(Range.prefix("orders/ann/").descending().limit(20))) {
        System.out.println(order.key() + " " + order.value(Order.class));
      }
    }
  }
}
