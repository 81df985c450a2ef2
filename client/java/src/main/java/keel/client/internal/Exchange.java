package keel.client.internal;

import io.grpc.Attributes;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ClientStreamTracer;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** One request to one member, without retries. It travels alone, or merged with others. */
final class Exchange extends ClientCall.Listener<byte[]> {
  final Member member;
  final long startedUs = Time.nowUs();
  // When the exchange has ended, it has succeeded with this reply, unless it has a failure.
  Failure failure;
  byte[] reply;
  // For an upload, this is its size plus that of the uploads ahead of it.
  long queuedBytes;

  private final Connection connection;
  private final Consumer<Exchange> onEnd;
  private final SendTracer tracer = new SendTracer();
  private Rpc rpc;
  private byte[] request;
  private Metadata metadata;
  private CallOptions options = CallOptions.DEFAULT;
  // At most one of these two is set.
  private ClientCall<byte[], byte[]> call;
  private BatchStream.Merged merged;
  // This is set while the merger counts the exchange.
  private Merger merger;
  private int uploadBytes;
  private boolean hasEnded;

  /** The callback runs later on the loop, unless the exchange is cancelled. */
  Exchange(Member member, Consumer<Exchange> onEnd) {
    this(member, member.connection, onEnd);
  }

  Exchange(Member member, Connection connection, Consumer<Exchange> onEnd) {
    this.member = member;
    this.connection = connection;
    this.onEnd = onEnd;
  }

  /** Sends the request alone. The timeout 0 means none. */
  void start(Rpc rpc, byte[] request, Metadata metadata, long timeoutUs) {
    if (timeoutUs != 0) {
      options = options.withDeadlineAfter(timeoutUs, TimeUnit.MICROSECONDS);
    }
    start(rpc, request, metadata, null);
  }

  /** Sends the request without a timeout. Unless the merger is null, it may travel with others. */
  void start(Rpc rpc, byte[] request, Metadata metadata, Merger merger) {
    this.rpc = rpc;
    this.request = request;
    this.metadata = metadata;
    this.merger = merger;
    BatchStream stream = merger == null ? null : merger.enter();
    merged = stream == null ? null : stream.add(this, rpc, request, metadata);
    if (merged == null) {
      sendAlone();
    }
  }

  /** A stream calls this too, for a merged request that the member has not begun. */
  void sendAlone() {
    merged = null;
    call = connection.newCall(rpc, options.withStreamTracerFactory(tracer));
    if (request.length >= Hedging.UPLOAD_BYTES_MIN) {
      uploadBytes = request.length;
      member.uploadBytes += uploadBytes;
      queuedBytes = member.uploadBytes;
    }
    call.start(this, metadata);
    call.request(1);
    call.sendMessage(request);
    call.halfClose();
  }

  void cancel() {
    end();
    if (call != null) {
      call.cancel("the client needs no reply", null);
    } else if (merged != null) {
      merged.cancel();
    }
  }

  /** Ends the exchange with DEADLINE_EXCEEDED. */
  void expire() {
    cancel();
    Status status = Status.DEADLINE_EXCEEDED.withDescription("no reply came in time");
    fail(new Failure(status, null, wasSent()));
    onEnd.accept(this);
  }

  /** Sets the result of an exchange that has ended, even if it has a reply. */
  void fail(Failure result) {
    failure = result;
    member.noteFailure(result);
  }

  /** Returns false only if the request certainly cannot be executed. */
  boolean wasSent() {
    return merged != null ? merged.wasSent() : tracer.wasSent;
  }

  /** A merged request has a connection, even while it waits for its turn on a slow link. */
  boolean hasConnection() {
    return merged != null || tracer.wasSent;
  }

  long ageUs() {
    return Time.nowUs() - startedUs;
  }

  @Override
  public void onMessage(byte[] message) {
    reply = message;
    member.noteData(startedUs);
  }

  @Override
  public void onClose(Status result, Metadata trailers) {
    if (hasEnded) {
      return;
    }
    finish(result.isOk() ? null : Failure.of(result, trailers, wasSent()));
  }

  /** Ends the exchange with this failure, or with its reply if the failure is null. */
  void finish(Failure result) {
    end();
    if (result != null) {
      fail(result);
    } else if (reply == null) {
      fail(new Failure(Status.UNAVAILABLE.withDescription("the member sent no reply"), null, true));
    } else {
      member.noteAnswer();
    }
    onEnd.accept(this);
  }

  private void end() {
    hasEnded = true;
    member.uploadBytes -= uploadBytes;
    uploadBytes = 0;
    if (merger != null) {
      merger.leave();
      merger = null;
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
