import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import keel.client.Bounds;
import keel.client.Expiry;
import keel.client.KeelClient;
import keel.client.KeelException;
import keel.client.KeyValue;
import keel.client.Lock;
import keel.client.PendingNumber;
import keel.client.Range;
import keel.client.Transaction;

/** The tasks of docs/recipes.md. The keys are those that libkeel's tables use. */
public class Recipes {
  // ---- Users with a unique e-mail ----

  record User(String name, String email) {}

  static void saveUser(KeelClient keel, User user) {
    keel.transactWithoutResult(
        txn -> {
          txn.get("users/" + user.name(), User.class)
              .ifPresent(old -> txn.delete("users.email/" + old.email()));
          txn.create("users.email/" + user.email(), user.name());
          txn.put("users/" + user.name(), user);
        });
  }

  static Optional<User> findUser(KeelClient keel, String email) {
    return keel.transact(
        txn ->
            txn.get("users.email/" + email, String.class)
                .flatMap(name -> txn.get("users/" + name, User.class)));
  }

  // ---- The orders of a user, newest first ----

  record Order(String user, String item) {}

  static Map<Long, Order> listOrders(KeelClient keel, String user) {
    Range newest = Range.prefix("orders.user/" + user + "/").descending().limit(20);
    return keel.transact(
        txn -> {
          Map<Long, Order> orders = new LinkedHashMap<>();
          for (KeyValue entry : txn.list(newest)) {
            txn.get("orders/" + entry.text(), Order.class)
                .ifPresent(order -> orders.put(entry.value(Long.class), order));
          }
          return orders;
        });
  }

  // ---- Order numbers ----

  static PendingNumber appendOrder(Transaction txn, Order order) {
    PendingNumber number = txn.add("orders.counter", 1);
    txn.create("orders/" + number, order);
    txn.put("orders.user/" + order.user() + "/" + number, number);
    return number;
  }

  static long storeOrder(KeelClient keel, Order order) {
    return keel.transact(txn -> appendOrder(txn, order)).value();
  }

  // ---- Stock ----

  static void restock(KeelClient keel, String item, int count) {
    keel.add("stock/" + item, count);
  }

  static PendingNumber takeAndAppend(Transaction txn, Order order) {
    txn.add("stock/" + order.item(), -1, Bounds.atLeast(0));
    return appendOrder(txn, order);
  }

  static long sell(KeelClient keel, Order order) {
    return keel.transact(txn -> takeAndAppend(txn, order)).value();
  }

  // ---- Logins that expire ----

  static void logIn(KeelClient keel, String token, String user) {
    keel.put("logins/" + token, user, Expiry.after(Duration.ofMinutes(30)));
  }

  static Optional<String> userOf(KeelClient keel, String token) {
    return keel.get("logins/" + token, String.class);
  }

  // ---- Idempotency keys ----

  static long sellOnce(KeelClient keel, String request, Order order) {
    String key = "requests/" + request;
    keel.transactWithoutResult(
        txn -> {
          if (txn.get(key).isEmpty()) {
            txn.put(key, takeAndAppend(txn, order), Expiry.after(Duration.ofHours(24)));
          }
        });
    return keel.get(key, Long.class).orElseThrow();
  }

  // ---- A task queue ----

  static void addTask(KeelClient keel, String task) {
    keel.transactWithoutResult(txn -> txn.create("tasks/" + txn.add("tasks.counter", 1), task));
  }

  static Optional<KeyValue> claimTask(KeelClient keel) {
    return keel.transact(
        txn -> {
          for (KeyValue task : txn.list(Range.prefix("tasks/").limit(50))) {
            String claim = task.key().replace("tasks/", "claims/");
            if (txn.get(claim).isEmpty()) {
              txn.put(claim, "", Expiry.after(Duration.ofMinutes(1)));
              return Optional.of(task);
            }
          }
          return Optional.empty();
        });
  }

  static void finishTask(KeelClient keel, KeyValue task) {
    keel.delete(task.key());
  }

  // ---- A lock ----

  static void writeReportAlone(KeelClient keel, String report) {
    try (Lock lock = keel.lock("locks/report")) {
      keel.transactWithoutResult(
          txn -> {
            lock.check(txn);
            txn.put("report", report);
          });
    }
  }

  // ---- All of them at work ----

  public static void main(String[] args) {
    try (KeelClient keel = KeelClient.builder().build()) {
      saveUser(keel, new User("ann", "ann@example.com"));
      try {
        saveUser(keel, new User("bob", "ann@example.com"));
      } catch (KeelException.AlreadyExists e) {
        System.out.println(e.getMessage());
      }
      System.out.println(findUser(keel, "ann@example.com").orElseThrow());

      System.out.println("order " + storeOrder(keel, new Order("ann", "cup")));
      restock(keel, "teapot", 2);
      System.out.println("order " + sell(keel, new Order("bob", "teapot")));
      for (int i = 0; i < 2; i++) {
        System.out.println("order " + sellOnce(keel, "r1", new Order("ann", "teapot")));
      }
      try {
        sell(keel, new Order("bob", "teapot"));
      } catch (KeelException.OutOfRange e) {
        System.out.println("sold out");
      }
      listOrders(keel, "ann").forEach((number, order) -> System.out.println(number + " " + order));

      logIn(keel, "f3a9", "ann");
      System.out.println(userOf(keel, "f3a9").orElseThrow());

      addTask(keel, "pack");
      addTask(keel, "ship");
      for (var task = claimTask(keel); task.isPresent(); task = claimTask(keel)) {
        System.out.println(task.get().text());
        finishTask(keel, task.get());
      }

      writeReportAlone(keel, "all is well");
      System.out.println(keel.get("report", String.class).orElseThrow());
    }
  }
}
