package keel.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import keel.client.errors.KeelException;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests transactions that read their own writes, against a real member. */
@Timeout(value = 180, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class StepsIT {
  private static final Order TEA = new Order("ann", 5);
  private static final Update ADD_CENT = new Update().add("cents", 1);

  private static RealMember member;
  private static KeelClient keel;

  record Order(String user, long cents) {}

  record Line(Reference order, long count) {}

  record PlainLine(long order, long count) {}

  static final class Account {
    public long credit = 100;
  }

  @BeforeAll
  static void start(@TempDir Path folder) throws IOException {
    member = new RealMember(folder, "http");
    keel = member.connect(KeelClient.builder().timeout(Duration.ofMinutes(10)));
  }

  @AfterAll
  static void stop() {
    keel.close();
    member.close();
  }

  private static Table<Order> createWithTea(String name) {
    Table<Order> orders = Table.of(name, Order.class).withIndex("user");
    keel.createTable(orders);
    keel.insert(orders, TEA);
    return orders;
  }

  private static int countCalls(Consumer<Transaction> function) {
    var calls = new AtomicInteger();
    CallObserver counter =
        (method, end) -> {
          calls.incrementAndGet();
          return null;
        };
    keel.withObserver(counter).transactWithoutResult(function);
    return calls.get();
  }

  /** Returns the number of runs of a transaction that reads, and then meets another's write. */
  private static int countRuns(Consumer<Transaction> read, Runnable interfere) {
    var runs = new AtomicInteger();
    keel.transactWithoutResult(
        txn -> {
          read.accept(txn);
          if (runs.incrementAndGet() == 1) {
            interfere.run();
          }
          txn.add("runs", 1);
        });
    return runs.get();
  }

  @Test
  void eachReadSeesTheWritesBeforeIt() {
    Table<Order> orders = createWithTea("own");
    Query ofAnn = Query.where("user", "ann");
    keel.transactWithoutResult(
        txn -> {
          assertEquals(1, txn.count(orders, ofAnn));
          txn.update(orders, 1, ADD_CENT);
          assertEquals(6, txn.get(orders, 1).orElseThrow().cents());
          txn.insert(orders, 2, TEA);
          assertEquals(2, txn.count(orders, ofAnn));
          assertEquals(2, txn.list(Range.prefix("own/")).size());
          txn.delete(orders, 1);
          assertEquals(1, txn.query(orders, ofAnn).rows().size());
        });
    assertEquals(List.of(Optional.empty(), Optional.of(TEA)), keel.getAll(orders, List.of(1, 2)));
  }

  @Test
  void aPendingInsertHasItsReferenceAsItsId() {
    Table<Order> orders = createWithTea("pending");
    Row<Order> row =
        keel.transact(
            txn -> {
              Reference order = txn.insert(orders, new Order("bob", 1));
              Reference deleted = txn.insert(orders, new Order("bob", 2));
              txn.delete(orders, deleted);
              assertEquals(Optional.empty(), txn.get(orders, deleted));
              Row<Order> found = txn.query(orders, Query.where("user", "bob")).rows().get(0);
              assertSame(order, found.id());
              assertThrows(KeelException.InvalidArgument.class, found::number);
              txn.modify(orders, order, old -> new Order("bob", old.cents() + 10));
              return txn.updateAndGet(orders, found.id(), ADD_CENT);
            });
    assertEquals(2, row.number());
    assertEquals(new Order("bob", 12), row.value());
    assertEquals(2, keel.count(orders, Query.all()));
  }

  @Test
  void aPendingFieldShowsItsReferenceAndKeepsIt() {
    Table<Order> orders = createWithTea("parents");
    Table<Line> lines = Table.of("lines", Line.class).withIndex("order");
    Table<PlainLine> plain = Table.of("lines", PlainLine.class);
    keel.createTable(lines);
    keel.transactWithoutResult(
        txn -> {
          Reference order = txn.insert(orders, TEA);
          Query ofOrder = Query.where("order", order);
          assertEquals(0, txn.count(lines, ofOrder));
          Reference line = txn.insert(lines, new Line(order, 1));
          assertSame(order, txn.get(lines, line).orElseThrow().order());
          Row<PlainLine> row = txn.query(plain, ofOrder).rows().get(0);
          assertThrows(KeelException.InvalidArgument.class, row::value);
          txn.modify(lines, line, old -> new Line(old.order(), old.count() + 1));
          txn.modify(Table.of("lines", JsonNode.class), line, old -> old);
        });
    assertEquals(Optional.of(new PlainLine(2, 2)), keel.get(plain, 1));
  }

  @Test
  void anAdditionBeginsAtTheDefaultOfAMissingField() {
    createWithTea("defaults");
    Table<Account> accounts = Table.of("defaults", Account.class);
    keel.update(accounts, 1, new Update().add("credit", 10));
    assertEquals(110, keel.get(accounts, 1).orElseThrow().credit);
  }

  @Test
  void aReadReportsTheRefusalOfAWriteBeforeIt() {
    Table<Order> orders = createWithTea("refused");
    Consumer<Transaction> function =
        txn -> {
          txn.update(orders, 7, ADD_CENT);
          assertEquals(Optional.of(TEA), txn.get(orders, 1));
          assertThrows(KeelException.NotFound.class, () -> txn.count(orders, Query.all()));
        };
    assertThrows(KeelException.NotFound.class, () -> keel.transactWithoutResult(function));
  }

  @Test
  void aReadOfSomeFieldsOrOfACountConflictsOnlyWithThese() {
    Table<Order> orders = createWithTea("fields");
    Consumer<Transaction> narrow =
        txn -> {
          assertEquals(0, txn.get(orders, 1, "user").orElseThrow().cents());
          assertEquals(
              0, txn.query(orders, Query.all().fields("user")).rows().get(0).value().cents);
          txn.count(orders, Query.all());
        };
    assertEquals(1, countRuns(narrow, () -> keel.update(orders, 1, ADD_CENT)));
    assertEquals(2, countRuns(narrow, () -> keel.update(orders, 1, new Update().set("user", "x"))));
    assertEquals(2, countRuns(txn -> txn.get(orders, 1), () -> keel.update(orders, 1, ADD_CENT)));
    assertEquals(Optional.of(new Order(null, 7)), keel.get(orders, 1, "cents"));
  }

  @Test
  void anUpdateReturnsItsRowWithoutAConflict() {
    Table<Order> orders = createWithTea("returned");
    assertEquals(6, keel.updateAndGet(orders, "1", ADD_CENT).value().cents());
    Row<Order> row =
        keel.transact(
            txn -> {
              Row<Order> changed = txn.updateAndGet(orders, 1, ADD_CENT);
              assertThrows(KeelException.InvalidArgument.class, changed::value);
              keel.update(orders, 1, ADD_CENT);
              return changed;
            });
    assertEquals(8, row.value().cents());
  }

  @Test
  void onlyAReadWithAnUnknownResultMakesACall() {
    Table<Order> orders = createWithTea("calls");
    assertEquals(1, countCalls(txn -> IntStream.range(0, 1000).forEach(i -> txn.put("c." + i, i))));
    Consumer<Transaction> repeated =
        txn -> {
          txn.get(orders, 1);
          txn.update(orders, "1", ADD_CENT);
          txn.get(orders, 1);
          txn.insert(orders, "other", TEA);
          txn.get(orders, 1);
          txn.put("c.1", "own");
          txn.delete("c.2");
          assertEquals(Optional.of("own"), txn.get("c.1", String.class));
          assertEquals(Optional.empty(), txn.get("c.2"));
        };
    assertEquals(3, countCalls(repeated));
    List<String> keys = IntStream.range(0, 2001).mapToObj(i -> "c." + i).toList();
    Consumer<Transaction> many =
        txn -> assertEquals(999, txn.getAll(keys).stream().flatMap(Optional::stream).count());
    assertEquals(2, countCalls(many));
  }
}
