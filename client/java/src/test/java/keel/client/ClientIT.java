package keel.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HexFormat;
import java.util.List;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.Consumer;
import java.util.stream.LongStream;
import keel.client.errors.KeelException;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests against a real member what only Java has, and the corners that the shared suite lacks. */
@Timeout(value = 180, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ClientIT {
  private static final Duration LONG = Duration.ofMinutes(10);

  private static RealMember member;
  private static KeelClient keel;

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

  @Test
  void moreWritesThanASessionHoldsEachTakeEffectOnce() {
    var adds = LongStream.range(0, 3000).mapToObj(i -> keel.async().add("many", 1)).toList();
    assertEquals(
        LongStream.rangeClosed(1, 3000).boxed().toList(),
        adds.stream().map(CompletableFuture::join).sorted().toList());
  }

  @Test
  void aTimeoutInAReadAfterAConflictIsAConflict(@TempDir Path folder) throws IOException {
    var doomed = new RealMember(folder, "http");
    try (KeelClient hurried = doomed.connect(KeelClient.builder().timeout(Duration.ofSeconds(5)))) {
      Consumer<Transaction> change =
          txn -> {
            if (txn.get("a").isPresent()) {
              doomed.close();
              txn.get("b");
            }
            hurried.put("a", "v");
            txn.put("b", "v");
          };
      assertThrows(KeelException.Conflict.class, () -> hurried.transactWithoutResult(change));
    } finally {
      doomed.close();
    }
  }

  @Test
  void aWatchThatNobodyReadsBlocksNoCallAndLosesNothing() {
    try (Watch<Event> watch = keel.watch(Range.key("large"))) {
      List<Long> revisions =
          LongStream.range(0, 30).mapToObj(i -> keel.put("large", new byte[500_000])).toList();
      var events = watch.iterator();
      revisions.forEach(revision -> assertEquals(revision, events.next().revision()));
    }
  }

  @Test
  void aListenerMayCallTheClientAndEndsTheWatchWithItsException() {
    var stop = new IllegalStateException();
    CompletableFuture<Void> ended =
        keel.watch(Range.key("echo"))
            .listen(
                event -> {
                  if (keel.add("echo", 1) == 5) {
                    throw stop;
                  }
                });
    keel.add("echo", 1);
    assertEquals(stop, assertThrows(CompletionException.class, ended::join).getCause());
  }

  @Test
  void aCancelledWaitForALockLeavesTheQueue() {
    try (Lock lock = keel.lock("cancel", LONG);
        Watch<Event> queue = keel.watch(Range.prefix("__keel/locks/cancel/"))) {
      var waiting = keel.async().lock("cancel", LONG);
      assertEquals(Event.Type.PUT, queue.iterator().next().type());
      waiting.cancel(false);
      assertEquals(Event.Type.DELETE, queue.iterator().next().type());
      assertTrue(keel.commit(Txn.when(lock.held())).succeeded());
    }
  }

  @Test
  void closingAClientReportsItsLocksAsLost() {
    KeelClient other = member.connect(KeelClient.builder());
    Lock lock = other.lock("closing", LONG);
    other.close();
    assertInstanceOf(KeelException.Closed.class, lock.onLost().join());
    assertFalse(lock.isAlive());
  }

  @Test
  @SuppressWarnings("try") // It unlocks early on purpose.
  void aWaiterThatLosesItsPlaceQueuesAgain() {
    try (Lock lock = keel.lock("again", LONG);
        Watch<Event> queue = keel.watch(Range.prefix("__keel/locks/again/"))) {
      var waiting = keel.async().lock("again", LONG);
      keel.delete(queue.iterator().next().entry().key());
      lock.close();
      try (Lock next = waiting.join()) {
        assertTrue(keel.commit(Txn.when(next.held())).succeeded());
      }
    }
  }

  @Test
  void theWordsInAKeyDoNotChangeTheKindOfAnError() {
    for (String key : List.of("authentication failed", "future revision")) {
      assertThrows(KeelException.OutOfRange.class, () -> keel.add(key, 1, Bounds.atMost(0)));
    }
  }

  @Test
  void aPendingNumberHasNoTextBeforeTheCommit() {
    assertThrows(
        KeelException.InvalidArgument.class,
        () -> keel.transact(txn -> "r/" + txn.add("r.counter", 1)));
    assertEquals("1", keel.transact(txn -> txn.add("r.counter", 1)).toString());
  }

  @Test
  void repeatedAddsCauseNoConflictAndKeepTheirBounds() {
    List<PendingNumber> numbers =
        keel.transact(
            txn -> {
              PendingNumber first = txn.add("twice", 1);
              txn.get("unrelated");
              keel.add("twice", 10);
              return List.of(first, txn.add("twice", 1));
            });
    assertEquals("[11, 12]", numbers.toString());
    Consumer<Transaction> overdraw =
        txn -> {
          txn.add("twice", -13, Bounds.atLeast(0));
          txn.add("twice", 13);
        };
    assertThrows(KeelException.OutOfRange.class, () -> keel.transactWithoutResult(overdraw));
  }

  @Test
  void aLostLockFailsTheTransactionThatChecksIt() {
    try (Lock lock = keel.lock("fence", LONG)) {
      assertThrows(
          KeelException.LeaseNotFound.class,
          () ->
              keel.transactWithoutResult(
                  txn -> {
                    lock.check(txn);
                    keel.delete(lock.key());
                    txn.put("fenced", "v");
                  }));
      assertTrue(keel.get("fenced").isEmpty());
    }
  }

  @Test
  void pagesReachTheSmallestAndTheGreatestKeys() {
    List<Key> keys = new ArrayList<>();
    for (String hex : List.of("00", "0000", "0001", "ff", "ffff")) {
      keys.add(Key.of(HexFormat.of().parseHex(hex)));
      keel.put(keys.get(keys.size() - 1), "v");
    }
    Range all = Range.prefix("").pageSize(1);
    assertEquals(keys.subList(0, 3), keysOf(all.limit(3)));
    assertEquals(keys.subList(3, 5), keysOf(Range.prefix(keys.get(3)).pageSize(1)));
    assertEquals(List.of(keys.get(1), keys.get(0)), keysOf(all.descending().after(keys.get(2))));
    assertEquals(List.of(), keysOf(all.descending().after(keys.get(0))));
    for (Range outside : List.of(Range.prefix("p/").after("3"), Range.prefix("p/").after("z"))) {
      assertThrows(KeelException.InvalidArgument.class, () -> keysOf(outside));
    }
  }

  private static List<Key> keysOf(Range range) {
    return keel.list(range).stream().map(KeyValue::binaryKey).toList();
  }

  @Test
  void randomTransactionsBehaveLikeAMap() {
    var model = new TreeMap<String, String>();
    for (int seed = 0; seed < 300; seed++) {
      if (seed % 5 == 0) {
        keel.delete(Range.prefix("m/"));
        model.clear();
      }
      var random = new Random(seed);
      List<Runnable> checks = new ArrayList<>();
      keel.transactWithoutResult(txn -> runRandomSteps(txn, model, random, checks));
      checks.forEach(Runnable::run);
      assertEquals(
          List.copyOf(model.entrySet()).toString(),
          show(keel.list(Range.prefix("m/")).stream().toList()),
          "seed " + seed);
    }
  }

  private static void runRandomSteps(
      Transaction txn, TreeMap<String, String> model, Random random, List<Runnable> checks) {
    for (int step = random.nextInt(8); step >= 0; step--) {
      String key = "m/" + random.nextInt(4);
      String value = Integer.toString(random.nextInt(4));
      switch (random.nextInt(8)) {
        case 0, 1 -> {
          txn.put(key, value);
          model.put(key, value);
        }
        case 2 -> {
          txn.delete(key);
          model.remove(key);
        }
        case 3 -> assertEquals(model.get(key), txn.get(key, String.class).orElse(null));
        case 4 -> {
          var newest = new ArrayList<>(model.entrySet());
          Collections.reverse(newest);
          assertEquals(
              newest.stream().limit(2).toList().toString(),
              show(txn.list(Range.prefix("m/").descending().limit(2))));
        }
        default -> {
          PendingNumber number = txn.add(key, 1);
          long sum = Long.parseLong(model.getOrDefault(key, "0")) + 1;
          model.put(key, Long.toString(sum));
          checks.add(() -> assertEquals(sum, number.value()));
        }
      }
    }
  }

  private static String show(List<KeyValue> entries) {
    return entries.stream().map(entry -> entry.key() + "=" + entry.text()).toList().toString();
  }
}
