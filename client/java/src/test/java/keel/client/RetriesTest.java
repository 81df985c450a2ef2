package keel.client;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.grpc.Grpc;
import io.grpc.Status;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Phaser;
import java.util.function.Function;
import java.util.stream.Stream;
import keel.client.config.ConfigOptions;
import keel.client.config.LiveConfig;
import keel.client.config.RawConfig;
import keel.client.errors.KeelException;
import keel.client.internal.api.AwaitTaskRequest;
import keel.client.internal.api.AwaitTaskResponse;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.SettleRequest;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;
import keel.client.internal.etcdserverpb.AuthenticateResponse;
import keel.client.internal.etcdserverpb.LeaseGrantResponse;
import keel.client.internal.etcdserverpb.LeaseRevokeRequest;
import keel.client.internal.etcdserverpb.PutResponse;
import keel.client.internal.etcdserverpb.ResponseHeader;
import keel.client.internal.etcdserverpb.WatchRequest;
import keel.client.internal.etcdserverpb.WatchResponse;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests the answers that a real cluster gives too rarely. */
@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class RetriesTest {
  private static final String TIMED_OUT = "etcdserver: request timed out";
  private static final String NO_SESSION = "etcdserver: session not found";
  private static final String OLD_TOKEN = "etcdserver: invalid auth token";
  private static final String GUESSING = "etcdserver: too many wrong passwords: try again";
  private static final TaskQueue<Long> QUEUE = TaskQueue.of("q", Long.class);
  private static final PutResponse DONE = PutResponse.getDefaultInstance();

  private final FakeMember member = new FakeMember();
  private final KeelClient keel = member.connect();

  RetriesTest() throws IOException {}

  @AfterEach
  void close() {
    keel.close();
    member.close();
  }

  private static void assertFails(Class<?> kind, CompletableFuture<?> future) {
    assertInstanceOf(kind, assertThrows(CompletionException.class, future::join).getCause());
  }

  @Test
  void aWriteMovesToANewSessionIfNoAttemptMayHaveBeenExecuted() throws Exception {
    var put = keel.async().put("k", "v");
    member.next("Put").fail(Status.UNAVAILABLE, "etcdserver: no leader");
    String restored = "etcdserver: this restored cluster takes no writes until a second member";
    member.next("Put").fail(Status.UNAVAILABLE, restored);
    var second = member.next("Put");
    assertEquals("1/1", second.ticket());
    second.fail(Status.NOT_FOUND, NO_SESSION);
    var third = member.next("Put");
    assertEquals("2/1", third.ticket());
    third.reply(DONE);
    put.join();
  }

  @Test
  void transactionsInAnOutageShareFewThreadsAndEndAtTheirTimeout() throws Exception {
    Set<Thread> threads = ConcurrentHashMap.newKeySet();
    Function<Transaction, Object> write =
        txn -> {
          threads.add(Thread.currentThread());
          txn.put("k", "v");
          return null;
        };
    var patient = keel.withTimeout(Duration.ofHours(1)).async();
    var waiting = Stream.generate(() -> patient.transact(write)).limit(500).toList();
    for (int i = 0; i < Threads.CALL_THREADS_MAX; i++) {
      member.next("Txn");
    }
    var brief = keel.withTimeout(Duration.ofMillis(50)).async();
    assertFails(KeelException.Unavailable.class, brief.transact(write));
    assertEquals(Threads.CALL_THREADS_MAX, threads.size());
    keel.close();
    waiting.forEach(each -> assertFails(KeelException.class, each));
  }

  @Test
  void transactionsThatWaitForOtherAsynchronousCallsDoNotBlockEachOther() {
    var async = keel.withTimeout(Duration.ofHours(1)).async();
    var allRun = new Phaser(Threads.CALL_THREADS_MAX);
    Function<Transaction, Object> outer =
        txn -> {
          allRun.arriveAndAwaitAdvance();
          return async.transact(inner -> "done").join();
        };
    Stream.generate(() -> async.transact(outer))
        .limit(Threads.CALL_THREADS_MAX)
        .toList()
        .forEach(each -> assertEquals("done", each.join()));
  }

  /** The body is null if no task is due. */
  private static void answerClaim(FakeMember.Received claim, String body) {
    var reply = TxnResponse.newBuilder().setSucceeded(true);
    var found = reply.addResponsesBuilder().getResponseClaimBuilder();
    if (body != null) {
      found.getTaskBuilder().setBody(body);
    }
    claim.reply(reply.build());
  }

  private void acceptSettle(SettleRequest.Action action) throws Exception {
    var txn = member.next("Txn");
    RequestOp operation = TxnRequest.parseFrom(txn.bytes()).getSuccess(0);
    assertTrue(operation.hasRequestSettle());
    assertEquals(action, operation.getRequestSettle().getAction());
    answerClaim(txn, null);
  }

  private static Thread startAndAwaitBlocking(Runnable work) {
    var thread = new Thread(work);
    thread.start();
    while (thread.isAlive() && thread.getState() != Thread.State.WAITING) {
      Thread.yield();
    }
    return thread;
  }

  @Test
  void aClaimHasASessionAndItsWaitHasNone() throws Exception {
    var claim = keel.async().claim(QUEUE, Duration.ofHours(1));
    var first = member.next("Txn");
    assertEquals("1/1", first.ticket());
    first.fail(Status.UNAVAILABLE, TIMED_OUT);
    var repeated = member.next("Txn");
    assertEquals("1/1", repeated.ticket());
    answerClaim(repeated, null);
    var wait = member.next("AwaitTask");
    assertEquals("null/null", wait.ticket());
    assertTrue(AwaitTaskRequest.parseFrom(wait.bytes()).getWaitMs() <= 10_000);
    wait.reply(AwaitTaskResponse.getDefaultInstance());
    member.next("AwaitTask").reply(AwaitTaskResponse.newBuilder().setIsDue(true).build());
    answerClaim(member.next("Txn"), "7");
    assertEquals(7, claim.join().orElseThrow().body());
  }

  @Test
  void aCancelledClaimReleasesItsTask() throws Exception {
    var claim = keel.async().claim(QUEUE, Duration.ofHours(1));
    var sent = member.next("Txn");
    claim.cancel(true);
    answerClaim(sent, "7");
    acceptSettle(SettleRequest.Action.RELEASE);
  }

  @Test
  void closingTheClientLetsAWorkerFinishTheTaskThatItIsClaiming() throws Exception {
    keel.work(QUEUE, 1, (task, txn) -> {});
    var sent = member.next("Txn");
    Thread closer = startAndAwaitBlocking(keel::close);
    answerClaim(sent, "7");
    acceptSettle(SettleRequest.Action.FINISH);
    closer.join();
  }

  @Test
  void aTaskThatClosesTheClientIsFinished() throws Exception {
    Workers workers = keel.work(QUEUE, 1, (task, txn) -> keel.close());
    answerClaim(member.next("Txn"), "7");
    acceptSettle(SettleRequest.Action.FINISH);
    workers.close();
  }

  @Test
  void workersOutlastAnyError() throws Exception {
    Workers workers = keel.work(QUEUE, 1, (task, txn) -> {});
    member.next("Txn").fail(Status.NOT_FOUND, "etcdserver: no such table or queue");
    member.next("Txn").fail(Status.UNIMPLEMENTED, "unknown service");
    member.next("Txn").reply(TxnResponse.getDefaultInstance());
    answerClaim(member.next("Txn"), null);
    member.next("AwaitTask");
    workers.close();
  }

  @Test
  void aCloneLeavesTheSessionWithTheWritesThatWaitInIt() throws Exception {
    var older = keel.async().put("k", "v");
    var first = member.next("Put");
    var newer = keel.async().put("k", "v");
    var second = member.next("Put");
    assertNotEquals(first.header("keel-nonce"), second.header("keel-nonce"));
    String full = "etcdserver: too many unacknowledged answers in the session";
    String shared = "etcdserver: another call has used this sequence number";
    String overtaken = "etcdserver: the answer was acknowledged and is gone";
    second.fail(Status.RESOURCE_EXHAUSTED, full);
    first.fail(Status.FAILED_PRECONDITION, shared);
    for (int i = 0; i < 3; i++) {
      var put = member.next("Put");
      if (put.ticket().equals("1/2")) {
        assertEquals("1", put.header("keel-acknowledged"));
        put.fail(Status.FAILED_PRECONDITION, overtaken);
      } else {
        assertEquals("2", put.header("keel-session"));
        put.reply(DONE);
      }
    }
    older.join();
    newer.join();
  }

  @Test
  void anErrorAfterAnAttemptThatMayHaveBeenExecutedIsAnUnknownOutcome() throws Exception {
    for (Status status : List.of(Status.PERMISSION_DENIED, Status.NOT_FOUND)) {
      var put = keel.async().put("k", "v");
      member.next("Put").fail(Status.UNAVAILABLE, TIMED_OUT);
      member.next("Put").fail(status, status == Status.NOT_FOUND ? NO_SESSION : "denied");
      assertFails(KeelException.OutcomeUnknown.class, put);
    }
  }

  @Test
  void aWriteIsAcknowledgedOnlyAfterAllEarlierOnes() throws Exception {
    var slow = keel.async().put("k", "v");
    var first = member.next("Put");
    var quick = keel.async().put("k", "v");
    member.next("Put").reply(DONE);
    quick.join();
    keel.async().put("k", "v");
    assertEquals("0", member.next("Put").header("keel-acknowledged"));
    first.reply(DONE);
    slow.join();
    keel.async().put("k", "v");
    assertEquals("2", member.next("Put").header("keel-acknowledged"));
  }

  @Test
  void aCallReturnsToAMemberThatFailedIfTheOthersAreDown() throws Exception {
    try (KeelClient client =
        KeelClient.builder().endpoints(member.endpoint(), "127.0.0.1:1").build()) {
      var put = client.async().put("k", "v");
      member.next("Put").fail(Status.DEADLINE_EXCEEDED, "the proxy has timed out");
      CompletableFuture.runAsync(() -> assertDoesNotThrow(() -> member.next("Put")).reply(DONE));
      put.join();
    }
  }

  @Test
  void aRefusedTokenIsReplacedAndTheWriteKeepsItsNumber() throws Exception {
    try (KeelClient user = member.builder().login("ann", "secret").build()) {
      var put = user.async().put("k", "v");
      member.next("Authenticate").reply(AuthenticateResponse.newBuilder().setToken("a").build());
      member.next("Put").fail(Status.UNAUTHENTICATED, "etcdserver: invalid auth token");
      member.next("Authenticate").reply(AuthenticateResponse.newBuilder().setToken("b").build());
      var second = member.next("Put");
      assertEquals(List.of("b", "1/1"), List.of(second.header("token"), second.ticket()));
      second.reply(DONE);
      put.join();
    }
  }

  @Test
  void aLoginThatIsRefusedUncheckedIsDeniedAndNoOutage() throws Exception {
    try (KeelClient user = member.builder().login("ann", "wrong").build()) {
      var get = user.async().get("k");
      String text = "etcdserver: too many wrong passwords: try again in a second";
      member.next("Authenticate").fail(Status.RESOURCE_EXHAUSTED, text);
      assertFails(KeelException.Denied.class, get);
    }
  }

  @Test
  void aWatchOutlastsTooManyWrongPasswords() throws Exception {
    try (KeelClient user = member.builder().login("ann", "right").build()) {
      var opening = user.async().watch(Range.prefix(""));
      member.next("Authenticate").reply(AuthenticateResponse.newBuilder().setToken("a").build());
      var stream = member.next("Watch");
      stream.send(WatchResponse.newBuilder().setCreated(true).build());
      try (Watch<Event> watch = opening.join()) {
        stream.fail(Status.UNAUTHENTICATED, OLD_TOKEN);
        member.next("Authenticate").fail(Status.RESOURCE_EXHAUSTED, GUESSING);
        member.next("Authenticate").fail(Status.INVALID_ARGUMENT, "authentication failed");
        var error = assertThrows(KeelException.Denied.class, watch.iterator()::hasNext);
        assertTrue(error.getMessage().contains("authentication failed"));
      }
    }
  }

  @Test
  void aWaiterForALockOutlastsTooManyWrongPasswords() throws Exception {
    try (KeelClient user = member.builder().login("ann", "right").build()) {
      var locking = CompletableFuture.runAsync(() -> user.lock("l", Duration.ofMinutes(10)));
      member.next("Authenticate").reply(AuthenticateResponse.newBuilder().setToken("a").build());
      member.next("LeaseGrant").reply(LeaseGrantResponse.newBuilder().setID(7).setTTL(600).build());
      var seen = TxnResponse.newBuilder().setSucceeded(true);
      seen.getHeaderBuilder().setRevision(2);
      seen.addResponsesBuilder().getResponseRangeBuilder();
      member.next("Txn").reply(seen.build());
      member.next("Txn").fail(Status.UNAUTHENTICATED, OLD_TOKEN);
      member.next("Authenticate").fail(Status.RESOURCE_EXHAUSTED, GUESSING);
      member.next("Authenticate").reply(AuthenticateResponse.newBuilder().setToken("b").build());
      seen.addResponsesBuilder().getResponseRangeBuilder().addKvsBuilder().setCreateRevision(2);
      member.next("Txn").reply(seen.build());
      locking.join();
    }
  }

  @Test
  void anObserverOutlastsTooManyWrongPasswords() throws Exception {
    try (KeelClient user = member.builder().login("ann", "right").build();
        Watch<KeyValue> leaders = user.observe("office")) {
      member.next("Authenticate").fail(Status.RESOURCE_EXHAUSTED, GUESSING);
      member.next("Authenticate").fail(Status.INVALID_ARGUMENT, "authentication failed");
      var error = assertThrows(KeelException.Denied.class, leaders.iterator()::hasNext);
      assertTrue(error.getMessage().contains("authentication failed"));
    }
  }

  @Test
  void aConfigMustNotContainItsOwnReports() {
    assertThrows(
        KeelException.InvalidArgument.class,
        () ->
            LiveConfig.load(
                keel, "__keel/instances/", ConfigOptions.of(RawConfig.class).allowEmpty()));
  }

  @Test
  void aConfigDoesNotTakeARefusedLoginForAMissingPermission() throws Exception {
    try (KeelClient user = member.builder().login("ann", "old").build()) {
      var load =
          CompletableFuture.runAsync(() -> LiveConfig.load(user, "config/", RawConfig.class));
      member.next("Authenticate").reply(AuthenticateResponse.newBuilder().setToken("t").build());
      var read = member.next("Config");
      while (!ByteString.copyFrom(read.bytes()).toStringUtf8().contains("__keel/releases/")) {
        read.reply(DONE.toBuilder().setHeader(ResponseHeader.newBuilder().setRevision(1)).build());
        read = member.next("Config");
      }
      read.fail(Status.UNAUTHENTICATED, "etcdserver: invalid auth token");
      member
          .next("Authenticate")
          .fail(Status.INVALID_ARGUMENT, "etcdserver: authentication failed");
      assertFails(KeelException.Denied.class, load);
    }
  }

  @Test
  void aTimeoutSaysThatTheMemberHasNoLeader() {
    var hasty = keel.withTimeout(Duration.ofSeconds(1));
    String text;
    do {
      text = assertThrows(KeelException.class, () -> hasty.put("k", "v")).getMessage();
    } while (!text.contains("it answers but has no leader"));
  }

  @Test
  void aRequestThatIsTooLargeNamesTheLimit() throws Exception {
    var put = keel.async().put("k", "v");
    member.next("Put").fail(Status.INVALID_ARGUMENT, "etcdserver: request is too large");
    String text = assertThrows(CompletionException.class, put::join).getMessage();
    assertTrue(text.contains("--max-request-bytes"), text);
  }

  @Test
  void aWriteThatIsInterruptedOrClosedHasAnUnknownOutcome() throws Exception {
    var interrupted = new CompletableFuture<Boolean>();
    var thread =
        new Thread(
            () -> {
              try {
                keel.put("k", "v");
              } catch (KeelException.OutcomeUnknown e) {
                interrupted.complete(Thread.interrupted());
              }
            });
    thread.start();
    member.next("Put");
    thread.interrupt();
    assertTrue(interrupted.join());

    var put = keel.async().put("k", "v");
    var read = keel.async().timeToLive("k");
    member.next("Put");
    keel.close();
    assertFails(KeelException.OutcomeUnknown.class, put);
    assertFails(KeelException.Closed.class, read);
    assertFails(KeelException.Closed.class, keel.async().lock("k"));
  }

  @Test
  void aBlockedCallbackDoesNotBlockOtherCalls() throws Exception {
    var blocked = keel.async().put("k", "v").thenApply(revision -> keel.put("nested", "v"));
    member.next("Put").reply(DONE);
    member.next("Put").reply(DONE);
    blocked.join();
  }

  @Test
  void aWatchDropsAnIncompleteRevisionAndAsksForItAgain() throws Exception {
    var opening = keel.async().watch(Range.prefix(""));
    var first = member.next("Watch");
    var created = WatchResponse.newBuilder().setCreated(true);
    first.send(created.setHeader(ResponseHeader.newBuilder().setRevision(4)).build());
    try (Watch<Event> watch = opening.join()) {
      first.send(events(5, "a").build());
      first.send(events(7, "b").setFragment(true).build());
      first.fail(Status.UNAVAILABLE, "etcdserver: no leader");
      var second = member.next("Watch");
      assertEquals(6, WatchRequest.parseFrom(second.bytes()).getCreateRequest().getStartRevision());
      second.send(created.build());
      second.send(events(7, "b").setFragment(true).build());
      second.send(events(7, "c").build());
      second.send(WatchResponse.newBuilder().setCanceled(true).setCompactRevision(9).build());
      var changes = watch.iterator();
      for (String key : List.of("a", "b", "c")) {
        assertEquals(key, changes.next().entry().key());
      }
      assertThrows(KeelException.Compacted.class, changes::hasNext);
    }
  }

  @Test
  void aWatchStartsAfterAReadAndOutlastsARateLimit() throws Exception {
    var opening = keel.async().watch(Range.prefix(""));
    var created = WatchResponse.newBuilder().setCreated(true);
    var stream = member.next("Watch");
    assertEquals(1, WatchRequest.parseFrom(stream.bytes()).getCreateRequest().getStartRevision());
    stream.send(created.build());
    try (Watch<Event> watch = opening.join()) {
      stream.fail(Status.UNAVAILABLE, "etcdserver: no leader");
      var refusal = created.clone().setCanceled(true);
      for (int i = 0; i < 6; i++) {
        member.next("Watch").send(refusal.setCancelReason("etcdserver: too many requests").build());
      }
      stream = member.next("Watch");
      stream.send(created.build());
      stream.send(events(5, "a").build());
      assertEquals("a", watch.iterator().next().entry().key());
    }
  }

  @Test
  void watchesHaveAConnectionOfTheirOwn() throws Exception {
    keel.async().watch(Range.prefix(""));
    keel.async().put("k", "v");
    assertNotEquals(
        member.next("Watch").call().getAttributes().get(Grpc.TRANSPORT_ATTR_REMOTE_ADDR),
        member.next("Put").call().getAttributes().get(Grpc.TRANSPORT_ATTR_REMOTE_ADDR));
  }

  @Test
  void closingAClientRevokesItsLeasesEvenOnAnInterruptedThread() throws Exception {
    var granting = keel.async().lease(Duration.ofMinutes(10));
    member.next("LeaseGrant").reply(LeaseGrantResponse.newBuilder().setID(7).setTTL(600).build());
    granting.join();
    Thread.currentThread().interrupt();
    keel.close();
    assertTrue(Thread.interrupted());
    assertEquals(7, LeaseRevokeRequest.parseFrom(member.next("LeaseRevoke").bytes()).getID());
  }

  private static WatchResponse.Builder events(long revision, String key) {
    var reply = WatchResponse.newBuilder();
    reply
        .addEventsBuilder()
        .getKvBuilder()
        .setKey(ByteString.copyFromUtf8(key))
        .setModRevision(revision);
    return reply;
  }
}
