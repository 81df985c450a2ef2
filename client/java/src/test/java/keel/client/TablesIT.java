package keel.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Phaser;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.stream.LongStream;
import keel.client.errors.KeelException;
import keel.client.internal.live.Json;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

/** Tests tables and queues against a real member. */
@Timeout(value = 180, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
@SuppressWarnings("try") // Workers run until the end of their block, which does not name them.
class TablesIT {
  private static final Duration LONG = Duration.ofMinutes(10);
  private static final Order TEA = new Order("ann", 5);

  private static RealMember member;
  private static KeelClient keel;

  record Order(String user, long cents) {}

  record Shipment(Reference order) {}

  static class Address {
    public String city;
  }

  static class Customer {
    public long visits;
    public Address address;
  }

  @BeforeAll
  static void start(@TempDir Path folder) throws IOException {
    member = new RealMember(folder, "http");
    keel = member.connect(KeelClient.builder().timeout(LONG));
  }

  @AfterAll
  static void stop() {
    keel.close();
    member.close();
  }

  private static Table<Order> createOrders(String name) {
    Table<Order> orders = Table.of(name, Order.class).withIndex("user", "cents");
    keel.createTable(orders);
    return orders;
  }

  private static <T> TaskQueue<T> create(TaskQueue<T> queue) {
    keel.createQueue(queue);
    return queue;
  }

  private static Table<JsonNode> untyped(Table<?> table) {
    return Table.of(table.name(), JsonNode.class);
  }

  private static void assertStored(String json, String key) {
    assertEquals(Json.parse(json.getBytes()), keel.get(key, JsonNode.class).orElseThrow());
  }

  private static void assertInvalid(String words, Consumer<Transaction> function) {
    var error =
        assertThrows(
            KeelException.InvalidArgument.class, () -> keel.transactWithoutResult(function));
    assertTrue(error.getMessage().contains(words), error.getMessage());
  }

  private static List<Long> numbersOf(RowPage<?> page) {
    return page.rows().stream().map(Row::number).toList();
  }

  record Priced(BigDecimal total) {}

  record MaybePriced(Optional<BigDecimal> total) {}

  record Renamed(@JsonProperty("total") BigDecimal sum) {}

  static class Parent {
    public BigDecimal total;
  }

  static class Child extends Parent {}

  @Test
  void noIndexOrQueryUsesADecimal() {
    Table<JsonNode> untyped = Table.of("priced", JsonNode.class).withIndex("total");
    keel.createTable(untyped);
    Query ordered = Query.all().orderBy("total");
    for (Class<?> type : List.of(Priced.class, MaybePriced.class, Renamed.class, Child.class)) {
      Table<?> table = Table.of("priced", type);
      assertWantsCents(() -> keel.createTable(table.withIndex("total")));
      assertWantsCents(() -> keel.createTable(table.withUniqueIndex("total")));
      assertWantsCents(() -> keel.query(table, ordered));
      assertWantsCents(() -> keel.query(table, Query.where("total", "20")));
    }
    assertWantsCents(() -> keel.query(untyped, ordered.atLeast(BigDecimal.TEN)));
    assertWantsCents(() -> keel.query(untyped, Query.where("total", BigDecimal.TEN)));
  }

  private static void assertWantsCents(Executable use) {
    assertTrue(
        assertThrows(KeelException.InvalidArgument.class, use).getMessage().contains("cents"));
  }

  @Test
  void eachRefusalHasItsKind() {
    Table<Order> users = Table.of("errors", Order.class).withUniqueIndex("user");
    assertThrows(KeelException.NotFound.class, () -> keel.insert(users, TEA));
    keel.createTable(users);
    keel.insert(users, "a", TEA);
    assertThrows(KeelException.AlreadyExists.class, () -> keel.insert(users, TEA));
    assertThrows(
        KeelException.AlreadyExists.class, () -> keel.insert(users, "a", new Order("bob", 1)));
    assertThrows(KeelException.NotFound.class, () -> keel.update(users, 7, new Update()));
    var missing =
        assertThrows(KeelException.NotFound.class, () -> keel.modify(users, "b", row -> row));
    assertEquals(Optional.of("errors/b"), missing.key());
    Update overdraw = new Update().add("cents", -6, Bounds.atLeast(0));
    assertThrows(KeelException.OutOfRange.class, () -> keel.update(users, "a", overdraw));
    Update fraction = new Update().set("user", 1.5);
    assertInvalid("does not fit the field", txn -> txn.update(users, "a", fraction));
    assertInvalid("does not fit its table", txn -> txn.update(untyped(users), "a", fraction));
    assertInvalid("no complete index", txn -> txn.query(users, Query.where("cents", 5)));
    assertInvalid("invalid id", txn -> txn.get(users, 1.5));

    Update unexpected = new Update().expect("cents", 6).set("cents", 7);
    var error =
        assertThrows(
            KeelException.NotAsExpected.class,
            () -> keel.transactWithoutResult(txn -> txn.update(users, "a", unexpected)));
    assertEquals(Optional.of("errors/a"), error.key());
    assertEquals(Optional.of(TEA), keel.get(users, "a"));
  }

  @Test
  void creatingATableWaitsForItsIndexesAndReportsAFailedOne() {
    Table<Order> orders = Table.of("full", Order.class);
    keel.createTable(orders);
    LongStream.range(0, 600)
        .mapToObj(cents -> keel.async().insert(orders, new Order("ann", cents)))
        .toList()
        .forEach(CompletableFuture::join);
    assertThrows(
        KeelException.InvalidArgument.class,
        () -> keel.createTable(orders.withUniqueIndex("user")));
    keel.createTable(orders.withIndex("cents"));
    assertEquals(1, keel.query(orders, Query.where("cents", 599)).rows().size());

    List<Optional<Order>> all = keel.getAll(orders, LongStream.range(0, 300).boxed().toList());
    assertEquals(Optional.empty(), all.get(0));
    assertEquals(299, all.stream().flatMap(Optional::stream).distinct().count());
    assertEquals(keel.get(orders, 299), all.get(299));
  }

  @Test
  void anUpdateKeepsTheOtherFieldsAndTheTtl() {
    Table<Order> orders = createOrders("updates");
    long number = keel.insert(orders, new Order("ann", Long.MAX_VALUE - 1), LONG);
    keel.update(
        untyped(orders), number, new Update().expect("note", null).set("note", "x").set("a", 1));
    keel.async().update(untyped(orders), number, new Update().remove("a").add("cents", 1)).join();
    String key = "updates/" + Key.pad(number);
    assertStored("{\"user\": \"ann\", \"cents\": 9223372036854775807, \"note\": \"x\"}", key);
    assertTrue(keel.timeToLive(key).isPresent());
    assertTrue(keel.delete(orders, number));
  }

  @Test
  void modifyKeepsTheFieldsThatTheTypeLacks() {
    Table<Customer> customers = Table.of("customers", Customer.class);
    keel.createTable(customers);
    String json = "{\"visits\": %d, \"vip\": true, \"address\": {\"city\": \"%s\", \"zip\": 7}}";
    keel.put("customers/ann", json.formatted(1, "Oslo"));
    keel.modify(
        customers,
        "ann",
        customer -> {
          customer.visits++;
          customer.address.city = "Rome";
          return customer;
        });
    assertStored(json.formatted(2, "Rome"), "customers/ann");
  }

  @Test
  void aReferenceBecomesAnIntegerInRowsAndTasks() {
    Table<Order> orders = createOrders("referred");
    Table<Shipment> parcels = Table.of("parcels", Shipment.class);
    keel.createTable(parcels);
    keel.insert(orders, TEA);
    keel.insert(parcels, "modified", new Shipment(Reference.of(1)));
    TaskQueue<Shipment> queue = create(TaskQueue.of("referring", Shipment.class));
    Reference second =
        keel.transact(
            txn -> {
              txn.insert(orders, "named", TEA);
              txn.add("referred.count", 1);
              Reference order = txn.insert(orders, TEA);
              txn.modify(parcels, "modified", old -> new Shipment(order));
              txn.insert(parcels, "inserted", new Shipment(order));
              txn.update(untyped(orders), 1, new Update().set("next", order));
              txn.enqueue(queue, new Shipment(order));
              return order;
            });
    assertEquals(2, second.value());
    assertStored("{\"order\": 2}", "parcels/modified");
    assertStored("{\"order\": 2}", "parcels/inserted");
    assertStored("{\"user\": \"ann\", \"cents\": 5, \"next\": 2}", "referred/" + Key.pad(1));
    assertEquals(new Shipment(second), keel.claim(queue, LONG).orElseThrow().body());
  }

  @Test
  void aReferenceIsRefusedAnywhereElse() {
    Table<Order> orders = createOrders("escapes");
    Table<Object> any = Table.of("escapes", Object.class);
    List<Reference> earlier = new ArrayList<>();
    List<BiConsumer<Transaction, Reference>> escapes =
        List.of(
            (txn, order) -> txn.put("invoice", "INV-" + order),
            (txn, order) -> txn.put("invoice", order),
            (txn, order) -> txn.put("invoice", new Shipment(order)),
            (txn, order) -> txn.insert(any, Map.of("nested", new Shipment(order))),
            (txn, order) -> txn.insert(any, Map.of("list", List.of(order))),
            (txn, order) -> txn.insert(any, new Shipment(earlier.get(0))),
            (txn, order) -> txn.update(any, earlier.get(0), new Update()),
            (txn, order) -> keel.get(any, order),
            (txn, order) -> txn.query(any, Query.all().orderBy("next").above(order)),
            (txn, order) -> txn.update(any, 1, new Update().expect("next", order)),
            (txn, order) -> keel.insert(any, new Shipment(order)));
    for (var escape : escapes) {
      assertInvalid(
          "before the commit",
          txn -> {
            Reference order = txn.insert(orders, TEA);
            earlier.add(order);
            escape.accept(txn, order);
          });
    }
    assertEquals(List.of(), keel.query(orders, Query.all()).rows());
  }

  @JsonInclude(JsonInclude.Include.NON_DEFAULT)
  static class Member {
    public String tier = "free";
    public long credit;
    public String note;
  }

  @Test
  void modifyStoresDefaultsAndZeros() {
    Table<Member> members = Table.of("members", Member.class);
    keel.createTable(members);
    for (String old : List.of("{}", "{\"tier\": \"gold\", \"credit\": 5}", "{\"credit\": null}")) {
      keel.put("members/ann", old);
      keel.modify(members, "ann", row -> new Member());
      assertStored("{\"tier\": \"free\", \"credit\": 0}", "members/ann");
    }
  }

  @Test
  void aRowThatDoesNotFitStaysInItsPageAndCanBeRepaired() {
    Table<Order> orders = createOrders("misfits");
    keel.insert(orders, TEA);
    keel.insert(orders, TEA);
    keel.update(untyped(orders), 1, new Update().set("cents", "many"));
    List<Row<Order>> rows = keel.query(orders, Query.all()).rows();
    assertEquals(TEA, rows.get(1).value());
    String message =
        assertThrows(KeelException.InvalidArgument.class, rows.get(0)::value).getMessage();
    assertTrue(message.contains("the row 1 of the table misfits"), message);
    keel.update(orders, rows.get(0).id().toString(), new Update().set("cents", 5));
    assertEquals(Optional.of(TEA), keel.get(orders, "1"));
  }

  @Test
  void aQueryCountsAndFindsTheRowsThatLackAField() {
    Table<Order> orders = createOrders("lacking");
    List.of(TEA, TEA, new Order(null, 1)).forEach(order -> keel.insert(orders, order));
    assertEquals(3, keel.count(orders, Query.all()));
    assertEquals(2, keel.async().count(orders, Query.where("user", "ann")).join());
    assertEquals(List.of(3L), numbersOf(keel.query(orders, Query.where("user", null))));
  }

  @Test
  void onlyARebuildRevivesADroppedOrFailedIndex() {
    Table<Order> users =
        Table.of("revived", Order.class).withUniqueIndex("user").withIndex("cents");
    keel.createTable(users);
    keel.dropUniqueIndex(users, "user");
    keel.dropIndex(users, "cents");
    keel.createTable(users);
    assertInvalid("no complete index", txn -> txn.count(users, Query.where("cents", 5)));
    keel.insert(users, TEA);
    keel.insert(users, TEA);
    assertThrows(KeelException.InvalidArgument.class, () -> keel.rebuildIndexes(users));
    keel.delete(users, 2);
    var error = assertThrows(KeelException.InvalidArgument.class, () -> keel.createTable(users));
    assertTrue(error.getMessage().contains("rebuildIndexes"), error.getMessage());
    keel.rebuildIndexes(users);
    assertThrows(KeelException.AlreadyExists.class, () -> keel.insert(users, TEA));
    assertEquals(1, keel.count(users, Query.where("cents", 5)));
  }

  @Test
  void aWorkerMayFailOrExtendItsTaskAndKeepsItsWrites() {
    TaskQueue<Long> queue = create(TaskQueue.of("settled", Long.class).withMaxAttempts(1));
    keel.enqueue(queue, 1L);
    keel.enqueue(queue, 2L);
    BiConsumer<Task<Long>, Transaction> function =
        (task, txn) -> {
          txn.add("settled.sum", task.body());
          if (task.body() == 1) {
            txn.fail(task, "no paper");
          } else {
            txn.extend(task, LONG);
          }
        };
    try (Watch<Event> sums = keel.watch(Range.key("settled.sum"));
        Workers workers = keel.work(queue, 1, function)) {
      assertEquals("1", sums.iterator().next().entry().text());
      assertEquals("3", sums.iterator().next().entry().text());
    }
    assertTrue(keel.get("settled/" + Key.pad(1)).orElseThrow().text().contains("no paper"));
    assertEquals(Optional.empty(), keel.get("settled/" + Key.pad(2)));
  }

  @Test
  void onlyAChangeOfItsResultIsAConflictOfAQuery() {
    Table<Order> orders = createOrders("conflicts");
    var runs = new AtomicInteger();
    keel.transactWithoutResult(
        txn -> {
          int found = txn.query(orders, Query.where("user", "ann")).rows().size();
          keel.insert(orders, new Order(runs.incrementAndGet() == 1 ? "ann" : "bob", 1));
          txn.put("conflicts.found", found);
        });
    assertEquals(2, runs.get());
    assertEquals(Optional.of(1), keel.get("conflicts.found", Integer.class));
  }

  @Test
  void aCursorLeadsThroughThePagesOfARange() {
    Table<Order> orders = createOrders("pages");
    LongStream.rangeClosed(1, 7).forEach(cents -> keel.insert(orders, new Order("ann", cents)));
    Query byCents = Query.where("user", "ann").orderBy("cents");
    Query query = byCents.above(1).atMost(6).descending().limit(3);
    RowPage<Order> first = keel.query(orders, query);
    assertEquals(List.of(6L, 5L, 4L), numbersOf(first));
    assertTrue(first.cursor().orElseThrow().matches("[a-zA-Z0-9]+"));
    RowPage<Order> last = keel.query(orders, query.after(first.cursor().orElseThrow()));
    assertEquals(List.of(3L, 2L), numbersOf(last));
    assertEquals(Optional.empty(), last.cursor());
    assertEquals(List.of(2L), numbersOf(keel.query(orders, byCents.atLeast(2).below(3))));
  }

  @Test
  void aTaskIsClaimedUntilItIsSettled() {
    TaskQueue<String> queue =
        create(
            TaskQueue.of("manual", String.class)
                .withMaxAttempts(2)
                .withBackoff(Duration.ofMillis(1)));
    keel.enqueue(queue, "later", LONG);
    assertEquals(Optional.empty(), keel.claim(queue, Duration.ofMillis(50)));
    var waiting = keel.async().claim(queue, LONG);
    assertEquals(2, keel.enqueue(queue, "1"));
    Task<String> first = waiting.join().orElseThrow();
    assertEquals("1", first.body());
    keel.extend(first, LONG);
    assertFalse(keel.fail(first, "no paper"));
    assertThrows(KeelException.ClaimLost.class, () -> keel.finish(first));
    Task<String> second = keel.claim(queue, LONG).orElseThrow();
    assertEquals(Optional.of("no paper"), second.lastError());
    assertTrue(keel.fail(second, "no ink"));
    assertEquals(Optional.empty(), keel.claim(queue, Duration.ZERO));
  }

  @Test
  void workersRepeatFailedTasksUntilTheyAreDeadLetters() {
    TaskQueue<Object> any =
        create(
            TaskQueue.of("flaky", Object.class)
                .withMaxAttempts(2)
                .withBackoff(Duration.ofMillis(1)));
    BiConsumer<Task<Long>, Transaction> function =
        (task, txn) -> {
          txn.add("flaky.sum", task.body());
          if (task.attempts() == 1) {
            throw new IllegalStateException("not yet");
          }
        };
    try (Watch<Event> tasks = keel.watch(Range.prefix("flaky/"));
        Workers workers = keel.work(TaskQueue.of("flaky", Long.class), 3, function)) {
      List.of(1, "no number", 20).forEach(body -> keel.enqueue(any, body));
      for (int ended = 0; ended < 3; ) {
        Event event = tasks.iterator().next();
        if (event.type() == Event.Type.DELETE || event.entry().text().contains("dead_ms")) {
          ended++;
        }
      }
    }
    assertEquals(Optional.of(21), keel.get("flaky.sum", Integer.class));
    assertTrue(keel.get("flaky/" + Key.pad(2)).orElseThrow().text().contains("cannot read"));
  }

  @Test
  void workersExtendTheirClaimsAndOutliveALostOne() {
    TaskQueue<Long> queue =
        create(TaskQueue.of("slow", Long.class).withClaimDuration(Duration.ofSeconds(9)));
    BiConsumer<Task<Long>, Transaction> function =
        (task, txn) -> {
          txn.add("slow.sum", task.body());
          if (task.number() == 1) {
            String key = "slow/" + Key.pad(1);
            try (Watch<Event> extensions = keel.watch(Range.key(key))) {
              extensions.iterator().next();
            }
            keel.delete(key);
            keel.enqueue(queue, 20L);
          }
        };
    try (Watch<Event> sums = keel.watch(Range.key("slow.sum"));
        Workers workers = keel.work(queue, 1, function)) {
      keel.enqueue(queue, 1L);
      assertEquals("20", sums.iterator().next().entry().text());
    }
  }

  @Test
  void workersRunSideBySideAndFinishTheirTasksWhenTheyAreClosed() {
    TaskQueue<Long> queue = create(TaskQueue.of("parallel", Long.class).withClaimDuration(LONG));
    var together = new Phaser(3);
    BiConsumer<Task<Long>, Transaction> function =
        (task, txn) -> {
          together.arriveAndAwaitAdvance();
          txn.add("parallel.sum", task.body());
        };
    try (Workers workers = keel.work(queue, 3, function)) {
      keel.enqueue(queue, 1L);
      keel.enqueue(queue, 2L);
      together.arriveAndAwaitAdvance();
    }
    assertEquals(Optional.of(3), keel.get("parallel.sum", Integer.class));
  }
}
