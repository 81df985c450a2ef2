package keel.client.internal;

import io.grpc.Attributes;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ClientStreamTracer;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** One request to one member, without retries. */
final class Exchange extends ClientCall.Listener<byte[]> {
  final Member member;
  final long startedUs = Time.nowUs();
  // These two are set when the exchange ends. The reply is valid only if the status is OK.
  Status status;
  byte[] reply;
  // For an upload, this is its size plus that of the uploads ahead of it.
  long queuedBytes;

  private final Connection connection;
  private final Consumer<Exchange> onEnd;
  private final SendTracer tracer = new SendTracer();
  private ClientCall<byte[], byte[]> call;
  private int uploadBytes;

  /** The callback runs later on the loop, unless the exchange is cancelled. */
  Exchange(Member member, Consumer<Exchange> onEnd) {
    this(member, member.connection, onEnd);
  }

  Exchange(Member member, Connection connection, Consumer<Exchange> onEnd) {
    this.member = member;
    this.connection = connection;
    this.onEnd = onEnd;
  }

  /** Sends the request. The timeout 0 means none. */
  void start(Rpc rpc, byte[] request, Metadata metadata, long timeoutUs) {
    CallOptions options =
        timeoutUs == 0
            ? CallOptions.DEFAULT
            : CallOptions.DEFAULT.withDeadlineAfter(timeoutUs, TimeUnit.MICROSECONDS);
    if (request.length >= Hedging.UPLOAD_BYTES_MIN) {
      uploadBytes = request.length;
      member.uploadBytes += uploadBytes;
      queuedBytes = member.uploadBytes;
    }
    Runnable sendRequest =
        () -> send(rpc, request, metadata, options.withStreamTracerFactory(tracer), this);
    if (member.isKeel) {
      sendRequest.run();
    } else {
      send(Rpc.GET_CA, new byte[0], new Metadata(), options, new KeelCheck(sendRequest));
    }
  }

  private void send(
      Rpc rpc,
      byte[] request,
      Metadata metadata,
      CallOptions options,
      ClientCall.Listener<byte[]> listener) {
    call = connection.newCall(rpc, options);
    call.start(listener, metadata);
    call.request(1);
    call.sendMessage(request);
    call.halfClose();
  }

  void cancel() {
    end(Status.CANCELLED);
    if (call != null) {
      call.cancel("the client needs no reply", null);
    }
  }

  /** Ends the exchange with DEADLINE_EXCEEDED. */
  void expire() {
    cancel();
    status = Status.DEADLINE_EXCEEDED.withDescription("no reply came in time");
    member.noteResult(status);
    onEnd.accept(this);
  }

  /** Discards the answer of an exchange that has ended. */
  void rejectAsForeign() {
    status = Errors.FOREIGN_ANSWER;
    member.noteResult(status);
  }

  /** Returns false only if the request certainly has not left this process. */
  boolean wasSent() {
    return tracer.wasSent;
  }

  long ageUs() {
    return Time.nowUs() - startedUs;
  }

  Outcome outcome() {
    return Outcome.of(status, wasSent());
  }

  @Override
  public void onMessage(byte[] message) {
    reply = message;
    member.noteData(startedUs);
  }

  @Override
  public void onClose(Status result, Metadata trailers) {
    if (status != null) {
      return;
    }
    boolean lacksReply = result.isOk() && reply == null;
    end(lacksReply ? Status.UNAVAILABLE.withDescription("the member sent no reply") : result);
    member.noteResult(status);
    onEnd.accept(this);
  }

  private void end(Status result) {
    status = result;
    member.uploadBytes -= uploadBytes;
    uploadBytes = 0;
  }

  /**
   * Awaits the answer to a method that only Keel has, before an address gets any other request.
   * etcd would ignore the session of a write, and so execute its repetitions too.
   */
  private final class KeelCheck extends ClientCall.Listener<byte[]> {
    private final Runnable sendRequest;

    KeelCheck(Runnable sendRequest) {
      this.sendRequest = sendRequest;
    }

    @Override
    public void onClose(Status result, Metadata trailers) {
      if (status != null) {
        return;
      }
      String text = Errors.textOf(result);
      // A cluster without a CA of its own answers with FAILED_PRECONDITION.
      if (result.isOk()
          || result.getCode() == Status.Code.FAILED_PRECONDITION
          || Errors.isFromMember(result)) {
        member.isKeel = true;
        member.hasAnswered = true;
        sendRequest.run();
      } else if (text.startsWith("unknown service")) {
        Exchange.this.onClose(Errors.NOT_KEEL, trailers);
      } else {
        // The refusal of a proxy must not count as the answer of a member.
        boolean isRefusal = Outcome.of(result, true).isRefusal();
        Exchange.this.onClose(
            isRefusal ? Status.UNAVAILABLE.withDescription(text) : result, trailers);
      }
    }
  }

  /** Notices that gRPC gives the request to a connection. */
  private static final class SendTracer extends ClientStreamTracer.Factory {
    volatile boolean wasSent;

    @Override
    public ClientStreamTracer newClientStreamTracer(
        ClientStreamTracer.StreamInfo info, Metadata headers) {
      return new ClientStreamTracer() {
        @Override
        public void streamCreated(Attributes transport, Metadata metadata) {
          wasSent = true;
        }
      };
    }
  }
}
