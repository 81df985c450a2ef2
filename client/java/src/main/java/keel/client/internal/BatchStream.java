package keel.client.internal;

import com.google.protobuf.ByteString;
import com.google.protobuf.CodedOutputStream;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.UnsafeByteOperations;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.ArrayDeque;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.function.Consumer;
import keel.client.internal.api.BatchRequest;
import keel.client.internal.api.BatchResponse;

/**
 * Carries merged calls to one member. It sends all that have queued up during a turn of the loop as
 * one batch, and hands each reply to its exchange. See api/keel/batch.proto.
 */
final class BatchStream extends ClientCall.Listener<byte[]> {
  // These are the limits of one BatchRequest.
  private static final int CALLS_MAX = 256;
  private static final int CANCELLED_MAX = 1024;
  private static final int BYTES_MAX = 64 << 10;
  // The list of cancelled calls has a tag and a length, and each number has at most nine bytes.
  private static final int CANCELLED_HEAD_BYTES = 3;
  private static final int CANCELLED_BYTES = 9;

  private final ClientCall<byte[], byte[]> stream;
  private final Loop loop;
  private final Consumer<Boolean> onEnd;
  // The dispatcher's limit on calls bounds these.
  private final Set<Merged> unsent = new LinkedHashSet<>();
  private final Map<Long, Merged> unanswered = new LinkedHashMap<>();
  private final Queue<Long> cancelled = new ArrayDeque<>();
  private Activity activity = new Activity();
  private long lastNumber;
  private boolean isProven;
  private boolean owesPing;
  private boolean isFlushDue;
  private boolean isClosing;
  private boolean maySend = true;

  /** The events on a stream since it was last checked. */
  static final class Activity {
    boolean hadCalls;
    boolean hasReceived;
    boolean hasSucceeded;
  }

  /** One call on this stream. */
  final class Merged {
    private final Exchange exchange;
    private final BatchRequest.Call message;
    private ByteString data = ByteString.EMPTY;
    // This is 0 until the call is sent.
    private long number;

    private Merged(Exchange exchange, BatchRequest.Call message) {
      this.exchange = exchange;
      this.message = message;
    }

    boolean wasSent() {
      return number != 0;
    }

    /** Withdraws the call, or lets the member know that it needs no reply. */
    void cancel() {
      unsent.remove(this);
      if (unanswered.remove(number) != null) {
        cancelled.add(number);
        flushSoon();
      }
    }
  }

  /** {@code onEnd} learns whether the stream has failed, before any of its calls does. */
  BatchStream(ClientCall<byte[], byte[]> stream, Loop loop, Consumer<Boolean> onEnd) {
    this.stream = stream;
    this.loop = loop;
    this.onEnd = onEnd;
  }

  void start() {
    // Each call has its own metadata, which that of the stream would override.
    stream.start(this, new Metadata());
    stream.request(Integer.MAX_VALUE);
    ping();
  }

  /** Returns whether the member has answered, which a proxy that buffers never lets happen. */
  boolean isProven() {
    return isProven;
  }

  /** Queues a call. Returns null if it must travel alone. */
  Merged add(Exchange exchange, Rpc rpc, byte[] request, Metadata metadata) {
    var lines = new StringBuilder(256);
    for (String name : metadata.keys()) {
      String value = metadata.get(Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER));
      if (value.indexOf('\n') >= 0) {
        return null;
      }
      lines.append(name).append(':').append(value).append('\n');
    }
    BatchRequest.Call message =
        BatchRequest.Call.newBuilder()
            .setPathBytes(rpc.path)
            .setRequest(UnsafeByteOperations.unsafeWrap(request))
            .setMetadata(lines.toString())
            .build();
    if (message.getSerializedSize() >= Hedging.UPLOAD_BYTES_MIN) {
      return null;
    }
    var call = new Merged(exchange, message);
    unsent.add(call);
    activity.hadCalls = true;
    flushSoon();
    return call;
  }

  Activity takeActivity() {
    Activity since = activity;
    since.hadCalls |= !unsent.isEmpty() || !unanswered.isEmpty();
    activity = new Activity();
    return since;
  }

  /** Sends an empty batch, which the member answers at once. */
  void ping() {
    owesPing = true;
    flushSoon();
  }

  /** Ends the stream when its calls have finished. Add no further ones. */
  void close() {
    isClosing = true;
    flushSoon();
  }

  /** Breaks the stream, so that its calls fail soon. */
  void abort() {
    maySend = false;
    stream.cancel("it has stalled", null);
  }

  @Override
  public void onReady() {
    flush();
  }

  @Override
  public void onMessage(byte[] message) {
    BatchResponse batch;
    try {
      batch = BatchResponse.parseFrom(message);
    } catch (InvalidProtocolBufferException e) {
      maySend = false;
      stream.cancel("the server's reply is invalid", null);
      return;
    }
    isProven = true;
    activity.hasReceived = true;
    batch.getRepliesList().forEach(this::onReply);
    if (isClosing) {
      flushSoon();
    }
  }

  @Override
  public void onClose(Status result, Metadata trailers) {
    maySend = false;
    onEnd.accept(!result.isOk() || !isProven);
    // The details of the stream's own error say nothing about its calls.
    String text =
        "the stream of merged calls has failed: " + new Failure(result, null, true).text();
    var broken = new Failure(Status.UNAVAILABLE.withDescription(text), null, true);
    // The end of one call may cancel others.
    for (Merged call : List.copyOf(unanswered.values())) {
      if (unanswered.remove(call.number) == null) {
        continue;
      }
      if (result.isOk()) {
        call.exchange.sendAlone();
      } else {
        call.exchange.finish(broken);
      }
    }
    unsent.forEach(call -> call.exchange.sendAlone());
    unsent.clear();
  }

  private void onReply(BatchResponse.Reply reply) {
    Merged call = unanswered.get(reply.getCall());
    if (call == null) {
      return;
    }
    call.data = call.data.concat(reply.getData());
    if (reply.getContent() == BatchResponse.Reply.Content.PIECE) {
      return;
    }
    unanswered.remove(reply.getCall());
    switch (reply.getContent()) {
      case RESPONSE -> {
        activity.hasSucceeded = true;
        call.exchange.onMessage(call.data.toByteArray());
        call.exchange.finish(null);
      }
      case RETURNED -> call.exchange.sendAlone();
      default -> call.exchange.finish(Failure.ofMerged(call.data.toByteArray()));
    }
  }

  // The tasks that are already queued on the loop run first, and their calls join the batch.
  private void flushSoon() {
    if (!isFlushDue) {
      isFlushDue = true;
      loop.post(
          () -> {
            isFlushDue = false;
            flush();
          });
    }
  }

  // While the connection is full, calls wait here and not in gRPC, so they can still be withdrawn.
  private void flush() {
    while (maySend && stream.isReady()) {
      if (!unsent.isEmpty() || !cancelled.isEmpty()) {
        stream.sendMessage(takeBatch().toByteArray());
      } else if (owesPing) {
        owesPing = false;
        stream.sendMessage(new byte[0]);
      } else if (isClosing && unanswered.isEmpty()) {
        // Until the last reply, the stream may still need to send a ping or a cancellation.
        maySend = false;
        stream.halfClose();
      } else {
        return;
      }
    }
  }

  private BatchRequest takeBatch() {
    var batch = BatchRequest.newBuilder();
    while (!cancelled.isEmpty() && batch.getCancelledCount() < CANCELLED_MAX) {
      batch.addCancelled(cancelled.remove());
    }
    int sizeBytes = CANCELLED_HEAD_BYTES + CANCELLED_BYTES * batch.getCancelledCount();
    for (Iterator<Merged> calls = unsent.iterator(); calls.hasNext(); calls.remove()) {
      Merged call = calls.next();
      sizeBytes +=
          CodedOutputStream.computeMessageSize(BatchRequest.CALLS_FIELD_NUMBER, call.message);
      if (sizeBytes > BYTES_MAX || batch.getCallsCount() == CALLS_MAX) {
        break;
      }
      batch.addCalls(call.message);
      call.number = ++lastNumber;
      unanswered.put(call.number, call);
    }
    return batch.build();
  }
}
