package keel.client;

import static keel.client.FakeMember.NO_LEADER;
import static keel.client.FakeMember.OLD_TOKEN;
import static keel.client.FakeMember.TIMED_OUT;
import static keel.client.FakeMember.refusal;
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
import keel.client.internal.api.ErrorDetails;
import keel.client.internal.api.ErrorDetails.Kind;
import keel.client.internal.api.ErrorDetails.Retry;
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
  private static final ErrorDetails BUSY = refusal(Kind.UNAVAILABLE, Retry.LATER, "");
  private static final ErrorDetails NO_SESSION = refusal(Kind.OTHER, Retry.IN_NEW_SESSION, "");
  private static final ErrorDetails GUESSING = denial("TooManyLogins");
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

  private static ErrorDetails denial(String reason) {
    return refusal(Kind.PERMISSION_DENIED, Retry.NEVER, reason);
  }

  static void assertFails(Class<?> kind, CompletableFuture<?> future) {
    assertInstanceOf(kind, assertThrows(CompletionException.class, future::join).getCause());
  }

  @Test
  void aWriteMovesToANewSessionIfNoAttemptMayHaveBeenExecuted() throws Exception {
    var put = keel.async().put("k", "v");
    member.next("Put").fail(NO_LEADER);
    member.next("Put").fail(BUSY);
    var second = member.next("Put");
    assertEquals("1/1", second.ticket());
    second.fail(NO_SESSION);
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
    first.fail(TIMED_OUT);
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
    member.next("Txn").fail(refusal(Kind.NOT_FOUND, Retry.NEVER, ""));
    member.next("Txn").fail(refusal(Kind.UNSUPPORTED, Retry.NEVER, ""));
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
    second.fail(refusal(Kind.UNAVAILABLE, Retry.AFTER_EARLIER_WRITES, ""));
    first.fail(NO_SESSION);
    for (int i = 0; i < 3; i++) {
      var put = member.next("Put");
      if (put.ticket().equals("1/2")) {
        assertEquals("1", put.header("keel-acknowledged"));
        put.fail(NO_SESSION);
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
    for (ErrorDetails error : List.of(denial("PermissionDenied"), NO_SESSION)) {
      var put = keel.async().put("k", "v");
      member.next("Put").fail(TIMED_OUT);
      member.next("Put").fail(error);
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
      member.next("Put").fail(Status.DEADLINE_EXCEEDED);
      CompletableFuture.runAsync(() -> assertDoesNotThrow(() -> member.next("Put")).reply(DONE));
      put.join();
    }
  }

  @Test
  void aRefusedTokenIsReplacedAndTheWriteKeepsItsNumber() throws Exception {
    try (KeelClient user = member.builder().login("ann", "secret").build()) {
      var put = user.async().put("k", "v");
      member.next("Authenticate").reply(AuthenticateResponse.newBuilder().setToken("a").build());
      member.next("Put").fail(OLD_TOKEN);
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
      member.next("Authenticate").fail(GUESSING);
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
        stream.fail(OLD_TOKEN);
        member.next("Authenticate").fail(GUESSING);
        member.next("Authenticate").fail(denial("AuthFailed"));
        var error = assertThrows(KeelException.Denied.class, watch.iterator()::hasNext);
        assertEquals("AuthFailed", error.reason());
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
      member.next("Txn").fail(OLD_TOKEN);
      member.next("Authenticate").fail(GUESSING);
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
      member.next("Authenticate").fail(GUESSING);
      member.next("Authenticate").fail(denial("AuthFailed"));
      var error = assertThrows(KeelException.Denied.class, leaders.iterator()::hasNext);
      assertEquals("AuthFailed", error.reason());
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
      read.fail(OLD_TOKEN);
      member.next("Authenticate").fail(denial("AuthFailed"));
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
      first.fail(NO_LEADER);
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
      stream.fail(NO_LEADER);
      var refusal = created.clone().setCanceled(true);
      for (int i = 0; i < 6; i++) {
        member.next("Watch").send(refusal.setCancelDetails(BUSY).build());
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
