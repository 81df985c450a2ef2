package keel.client;

import static keel.client.FakeMember.NO_LEADER;
import static keel.client.FakeMember.TIMED_OUT;
import static keel.client.FakeMember.refusal;
import static keel.client.FakeMember.withEffect;
import static keel.client.RetriesTest.assertFails;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.google.protobuf.ByteString;
import io.grpc.Status;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import keel.client.errors.KeelException;
import keel.client.internal.api.ErrorDetails;
import keel.client.internal.api.ErrorDetails.Effect;
import keel.client.internal.api.ErrorDetails.Kind;
import keel.client.internal.api.ErrorDetails.Retry;
import keel.client.internal.etcdserverpb.PutResponse;
import keel.client.internal.etcdserverpb.WatchResponse;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests that the details of an error decide, and what happens without them. */
@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ErrorsTest {
  private static final ErrorDetails FENCED = refusal(Kind.FENCED, Retry.AT_OTHER_CLUSTER, "");

  private final FakeMember member = new FakeMember();
  private final KeelClient keel = member.connect().withTimeout(Duration.ofHours(1));

  ErrorsTest() throws IOException {}

  @AfterEach
  void close() {
    keel.close();
    member.close();
  }

  private static Throwable errorOf(CompletableFuture<?> future) {
    return assertThrows(CompletionException.class, future::join).getCause();
  }

  @Test
  void aVerdictEndsTheDoubtAndShowsItsDetails() throws Exception {
    var put = keel.async().put("k", "v");
    member.next("Put").fail(TIMED_OUT);
    var verdict =
        withEffect(refusal(Kind.ALREADY_EXISTS, Retry.NEVER, "NotUnique"), Effect.NONE).toBuilder();
    verdict.setKey(ByteString.copyFromUtf8("users/1")).setIndex("email").setExplanation("why");
    member.next("Put").fail(verdict.build());
    var error = assertInstanceOf(KeelException.AlreadyExists.class, errorOf(put));
    assertEquals("refused: why", error.getMessage());
    assertEquals("NotUnique", error.reason());
    assertEquals(Optional.of("users/1"), error.key());
    assertEquals(Optional.of("email"), error.index());
  }

  @Test
  void unknownValuesInTheDetailsProveNothing() throws Exception {
    var newer = NO_LEADER.toBuilder().setKindValue(99).setRetryValue(99);
    var put = keel.async().put("k", "v");
    member.next("Put").fail(newer.build());
    assertEquals(KeelException.class, errorOf(put).getClass());
    put = keel.async().put("k", "v");
    member.next("Put").fail(newer.setEffectValue(99).build());
    assertFails(KeelException.OutcomeUnknown.class, put);
  }

  @Test
  void aFailureWithoutDetailsLeavesAWriteInDoubt() throws Exception {
    for (Status status : List.of(Status.INVALID_ARGUMENT, Status.UNIMPLEMENTED)) {
      var put = keel.async().put("k", "v");
      for (int i = 0; i < 3; i++) {
        member.next("Put").fail(status.withDescription("etcdserver: request is too large"));
      }
      assertFails(KeelException.OutcomeUnknown.class, put);
    }
  }

  @Test
  void aWebServerDoesNotEndACallDuringAnElection() throws Exception {
    var put = keel.async().put("k", "v");
    for (int i = 0; i < 4; i++) {
      member.next("Put").fail(Status.UNIMPLEMENTED);
      member.next("Put").fail(NO_LEADER);
    }
    member.next("Put").reply(PutResponse.getDefaultInstance());
    put.join();
  }

  @Test
  void aWriteThatTimesOutWithoutASessionHasTheKindOfTheLastRefusal() {
    member.handler = request -> request.fail(refusal(Kind.NO_SPACE, Retry.LATER, ""));
    var hasty = keel.withTimeout(Duration.ofMillis(300)).async();
    // On a busy machine, no refusal may arrive in time.
    Throwable error;
    do {
      error = errorOf(hasty.put("k", "v"));
    } while (error instanceof KeelException.Unavailable);
    assertInstanceOf(KeelException.NoSpace.class, error);
  }

  @Test
  void callsAndWatchesFailWhileAllEndpointsAreFenced() throws Exception {
    var opening = keel.async().watch(Range.prefix(""));
    var stream = member.next("Watch");
    assertEquals("true", stream.header("keel-avoid-fenced"));
    stream.send(WatchResponse.newBuilder().setCreated(true).build());
    try (Watch<Event> watch = opening.join()) {
      member.handler = request -> request.fail(FENCED);
      stream.fail(FENCED);
      assertThrows(KeelException.Fenced.class, watch.iterator()::hasNext);
    }
    assertThrows(KeelException.Fenced.class, () -> keel.put("k", "v"));
    member.handler = null;
    // A refusal of discovery may still be on its way.
    while (keel.async().get("k").handle((found, error) -> error).join() != null) {
      Thread.onSpinWait();
    }
  }

  @Test
  void aClientLeavesAFencedEndpoint() throws Exception {
    try (var old = new FakeMember();
        KeelClient client =
            KeelClient.builder().endpoints(old.endpoint(), member.endpoint()).build()) {
      old.handler = request -> request.fail(FENCED);
      for (int i = 0; i < 10; i++) {
        client.get("k");
      }
    }
  }
}
