package keel.client.internal;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import keel.client.internal.api.BatchRequest;
import keel.client.internal.api.BatchResponse;
import keel.client.internal.api.BatchResponse.Reply.Content;
import keel.client.internal.api.ErrorDetails;
import keel.client.internal.api.ErrorTrailer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Each test is a single task of the loop, so that no timer can close its stream. */
class BatchStreamTest {
  private static final ErrorDetails NOT_EXECUTED =
      ErrorDetails.newBuilder().setEffect(ErrorDetails.Effect.NOT_BY_THIS_ATTEMPT).build();

  private final Loop loop = new Loop(Throwable::printStackTrace);
  private final Member member = new Member(Endpoint.parse("127.0.0.1:1", false), loop, null, true);
  private final List<FakeCall> singles = new ArrayList<>();
  private final List<FakeCall> streams = new ArrayList<>();
  private final List<Exchange> ended = new ArrayList<>();
  private final Connection connection =
      new Connection(member.endpoint, loop, null) {
        @Override
        ClientCall<byte[], byte[]> newCall(Rpc rpc, CallOptions options) {
          var call = new FakeCall();
          (rpc == Rpc.BATCH ? streams : singles).add(call);
          return call;
        }
      };
  private final Merger merger = new Merger(connection, loop);
  private FakeCall stream;

  @AfterEach
  void stop() {
    loop.stop();
  }

  @Test
  void aReturnedCallTravelsAloneAndIsNotInDoubt() {
    withStream(
        () -> {
          Exchange exchange = put(3);
          stream.takeBatches();
          reply(1, Content.RETURNED, ByteString.EMPTY);
          assertArrayEquals(new byte[3], singles.get(0).sent.get(0));
          assertFalse(exchange.wasSent());
          assertEquals(List.of(), ended);
        });
  }

  @Test
  void aCallThatIsWithdrawnBeforeItIsSentIsNotInDoubtAndTakesNoNumber() {
    withStream(
        () -> {
          Exchange withdrawn = put(1);
          Exchange sent = put(2);
          assertTrue(withdrawn.hasConnection());
          withdrawn.cancel();
          assertEquals(1, stream.takeBatches().get(0).getCallsCount());
          sent.cancel();
          assertEquals(List.of(1L), stream.takeBatches().get(0).getCancelledList());
          reply(1, Content.RESPONSE, ByteString.EMPTY);
          assertFalse(withdrawn.wasSent());
          assertTrue(sent.wasSent());
          assertEquals(List.of(), ended);
        });
  }

  @Test
  void theDetailsOfABrokenStreamNeverBecomeThoseOfItsCalls() {
    withStream(
        () -> {
          Exchange refused = put(1);
          Exchange sent = put(2);
          stream.takeBatches();
          put(3);
          var error = ErrorTrailer.newBuilder().setCode(Status.Code.ABORTED.value());
          error
              .addDetailsBuilder()
              .setTypeUrl("type.googleapis.com/keel.api.ErrorDetails")
              .setValue(NOT_EXECUTED.toByteString());
          reply(1, Content.ERROR, error.build().toByteString());
          var trailers = new Metadata();
          trailers.put(
              Metadata.Key.of("grpc-status-details-bin", Metadata.BINARY_BYTE_MARSHALLER),
              error.build().toByteArray());
          stream.listener.onClose(Status.PERMISSION_DENIED, trailers);

          assertEquals(List.of(refused, sent), ended);
          assertEquals(NOT_EXECUTED, refused.failure.details());
          assertNull(sent.failure.details());
          assertTrue(sent.failure.mayBeExecuted());
          assertFalse(sent.failure.isStubborn());
          assertArrayEquals(new byte[3], singles.get(0).sent.get(0));
        });
  }

  @Test
  void theCallsOfAStreamThatEndsWithOkTravelAlone() {
    withStream(
        () -> {
          Exchange exchange = put(1);
          stream.takeBatches();
          stream.listener.onClose(Status.OK, new Metadata());
          assertEquals(1, singles.size());
          assertFalse(exchange.wasSent());
        });
  }

  @Test
  void aReplyInPiecesLetsOthersPass() {
    withStream(
        () -> {
          Exchange large = put(1);
          Exchange small = put(1);
          stream.takeBatches();
          reply(1, Content.PIECE, ByteString.copyFromUtf8("a"));
          reply(2, Content.RESPONSE, ByteString.copyFromUtf8("x"));
          reply(1, Content.PIECE, ByteString.copyFromUtf8("b"));
          reply(1, Content.RESPONSE, ByteString.copyFromUtf8("c"));
          assertEquals(List.of(small, large), ended);
          assertArrayEquals(new byte[] {'a', 'b', 'c'}, large.reply);
        });
  }

  @Test
  void batchesKeepTheirLimitsAndALargeRequestTravelsAlone() {
    withStream(
        () -> {
          List<Exchange> exchanges = new ArrayList<>();
          for (int i = 0; i < 1_100; i++) {
            exchanges.add(put(1));
          }
          List<BatchRequest> batches = new ArrayList<>(stream.takeBatches());
          exchanges.forEach(Exchange::cancel);
          for (int i = 0; i < 200; i++) {
            put(1_000);
          }
          put(Hedging.UPLOAD_BYTES_MIN);
          batches.addAll(stream.takeBatches());
          for (BatchRequest batch : batches) {
            assertTrue(batch.getCallsCount() <= 256 && batch.getCancelledCount() <= 1024);
            assertTrue(batch.getSerializedSize() <= 64 << 10);
          }
          assertEquals(1_300, batches.stream().mapToInt(BatchRequest::getCallsCount).sum());
          assertEquals(1_100, batches.stream().mapToInt(BatchRequest::getCancelledCount).sum());
          assertEquals(1, singles.size());
        });
  }

  /** Lets two calls overlap, answers the stream that this opens, and then runs the test. */
  private void withStream(Runnable test) {
    Runnable open =
        () -> {
          List.of(put(0), put(0)).forEach(Exchange::cancel);
          assertEquals(2, singles.size());
          singles.clear();
          stream = streams.get(0);
          assertEquals(List.of(BatchRequest.getDefaultInstance()), stream.takeBatches());
          stream.listener.onMessage(new byte[0]);
          test.run();
        };
    CompletableFuture.runAsync(open, loop).join();
  }

  private Exchange put(int sizeBytes) {
    var exchange = new Exchange(member, connection, ended::add);
    exchange.start(Rpc.PUT, new byte[sizeBytes], Rpc.newMetadata(), merger);
    return exchange;
  }

  private void reply(long number, Content content, ByteString data) {
    var batch = BatchResponse.newBuilder();
    batch.addRepliesBuilder().setCall(number).setContent(content).setData(data);
    stream.listener.onMessage(batch.build().toByteArray());
  }

  private static final class FakeCall extends ClientCall<byte[], byte[]> {
    final List<byte[]> sent = new ArrayList<>();
    Listener<byte[]> listener;

    /** Lets the stream send, and returns its new messages. */
    List<BatchRequest> takeBatches() {
      sent.clear();
      listener.onReady();
      return sent.stream().map(bytes -> Rpc.parse(BatchRequest.parser(), bytes)).toList();
    }

    @Override
    public void start(Listener<byte[]> listener, Metadata metadata) {
      this.listener = listener;
    }

    @Override
    public void sendMessage(byte[] message) {
      sent.add(message);
    }

    @Override
    public void request(int count) {}

    @Override
    public void cancel(String message, Throwable cause) {}

    @Override
    public void halfClose() {}
  }
}
