package keel.client;

import com.google.protobuf.MessageLite;
import io.grpc.HandlerRegistry;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Server;
import io.grpc.ServerCall;
import io.grpc.ServerMethodDefinition;
import io.grpc.Status;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import keel.client.internal.api.ErrorDetails;
import keel.client.internal.api.ErrorDetails.Effect;
import keel.client.internal.api.ErrorDetails.Kind;
import keel.client.internal.api.ErrorDetails.Retry;
import keel.client.internal.api.ErrorTrailer;
import keel.client.internal.api.OpenResponse;
import keel.client.internal.etcdserverpb.StatusResponse;

/** A member whose replies the test writes. It answers sessions, discovery and gets by itself. */
final class FakeMember implements AutoCloseable {
  static final ErrorDetails NO_LEADER =
      refusal(Kind.UNAVAILABLE, Retry.AT_OTHER_MEMBER, "NoLeader");
  static final ErrorDetails TIMED_OUT =
      withEffect(refusal(Kind.UNAVAILABLE, Retry.AT_OTHER_MEMBER, ""), Effect.MAYBE);
  static final ErrorDetails OLD_TOKEN = refusal(Kind.PERMISSION_DENIED, Retry.AFTER_LOGIN, "");

  private final Map<String, BlockingQueue<Received>> requests = new ConcurrentHashMap<>();
  private final AtomicLong sessions = new AtomicLong();
  private final Server server;
  // If this is set, it gets all requests, also those that the member would answer by itself.
  volatile Consumer<Received> handler;

  /** The first message of a call, which waits for the test's answer. */
  record Received(ServerCall<byte[], byte[]> call, Metadata metadata, byte[] bytes) {
    String method() {
      return call.getMethodDescriptor().getBareMethodName();
    }

    String header(String name) {
      return metadata.get(Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER));
    }

    String ticket() {
      return header("keel-session") + "/" + header("keel-sequence");
    }

    void send(MessageLite message) {
      call.sendMessage(message.toByteArray());
    }

    void reply(MessageLite message) {
      send(message);
      call.close(Status.OK, new Metadata());
    }

    /** Fails as a proxy does, without details. */
    void fail(Status status) {
      call.close(status, new Metadata());
    }

    /** The code and the text are always the same, because the client must not depend on them. */
    void fail(ErrorDetails details) {
      var trailer = ErrorTrailer.newBuilder();
      trailer
          .addDetailsBuilder()
          .setTypeUrl("type.googleapis.com/keel.api.ErrorDetails")
          .setValue(details.toByteString());
      var trailers = new Metadata();
      trailers.put(
          Metadata.Key.of("grpc-status-details-bin", Metadata.BINARY_BYTE_MARSHALLER),
          trailer.build().toByteArray());
      call.close(Status.ABORTED.withDescription("refused"), trailers);
    }
  }

  static ErrorDetails refusal(Kind kind, Retry retry, String reason) {
    var details = ErrorDetails.newBuilder().setKind(kind).setRetry(retry).setReason(reason);
    return details.setEffect(Effect.NOT_BY_THIS_ATTEMPT).build();
  }

  static ErrorDetails withEffect(ErrorDetails details, Effect effect) {
    return details.toBuilder().setEffect(effect).build();
  }

  FakeMember() throws IOException {
    var registry =
        new HandlerRegistry() {
          @Override
          public ServerMethodDefinition<?, ?> lookupMethod(String name, String authority) {
            return ServerMethodDefinition.create(
                MethodDescriptor.newBuilder(new Bytes(), new Bytes())
                    .setFullMethodName(name)
                    .setType(MethodDescriptor.MethodType.BIDI_STREAMING)
                    .build(),
                FakeMember.this::accept);
          }
        };
    server =
        NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", 0))
            .fallbackHandlerRegistry(registry)
            .build()
            .start();
  }

  KeelClientBuilder builder() {
    return KeelClient.builder().endpoints(endpoint());
  }

  String endpoint() {
    return "127.0.0.1:" + server.getPort();
  }

  /** Returns a client as soon as the member answers it, which takes long in a young JVM. */
  KeelClient connect() {
    KeelClient client = builder().build();
    while (client.async().get("ready").handle((found, error) -> error).join() != null) {
      Thread.onSpinWait();
    }
    return client;
  }

  /** Waits for the next call of a method, such as "Put", or "Config" for a key with "config/". */
  Received next(String method) throws InterruptedException {
    return queueOf(method).take();
  }

  @Override
  public void close() {
    server.shutdownNow();
  }

  private BlockingQueue<Received> queueOf(String method) {
    return requests.computeIfAbsent(method, unused -> new LinkedBlockingQueue<>());
  }

  private ServerCall.Listener<byte[]> accept(ServerCall<byte[], byte[]> call, Metadata metadata) {
    call.sendHeaders(new Metadata());
    call.request(1);
    return new ServerCall.Listener<>() {
      @Override
      public void onMessage(byte[] message) {
        var received = new Received(call, metadata, message);
        if (handler != null) {
          handler.accept(received);
          return;
        }
        String method = received.method();
        if (new String(message, StandardCharsets.UTF_8).contains("config/")) {
          method = "Config";
        }
        switch (method) {
          case "Open" ->
              received.reply(
                  OpenResponse.newBuilder().setSession(sessions.incrementAndGet()).build());
          case "Status", "MemberList", "Close", "Range" ->
              received.reply(StatusResponse.getDefaultInstance());
          default -> queueOf(method).add(received);
        }
      }
    };
  }

  private static final class Bytes implements MethodDescriptor.Marshaller<byte[]> {
    @Override
    public InputStream stream(byte[] value) {
      return new ByteArrayInputStream(value);
    }

    @Override
    public byte[] parse(InputStream stream) {
      try {
        return stream.readAllBytes();
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }
}
