package keel.client.internal;

import io.grpc.CallOptions;
import io.grpc.ChannelCredentials;
import io.grpc.ClientCall;
import io.grpc.ConnectivityState;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import io.grpc.netty.shaded.io.grpc.netty.NettySslContextChannelCredentials;
import io.grpc.netty.shaded.io.netty.channel.ChannelOption;
import io.grpc.netty.shaded.io.netty.channel.socket.nio.NioSocketChannel;
import io.grpc.netty.shaded.io.netty.util.NetUtil;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.logging.Level;
import java.util.logging.Logger;

/**
 * The channel to one endpoint. A channel that cannot connect is replaced: gRPC would wait up to two
 * minutes for its next try, and would keep the old TLS files.
 */
class Connection {
  private static final int CONNECT_TIMEOUT_MS = 2_000;
  private static final long RECONNECT_GAP_US = 20_000;
  // A handshake gets this long. The JVM also remembers an unknown host for this long, and each new
  // channel would only log another warning.
  private static final long PATIENT_GAP_US = 10_000_000;
  // grpc-java accepts no shorter interval.
  private static final long KEEPALIVE_INTERVAL_S = 10;
  private static final long KEEPALIVE_TIMEOUT_S = 3;
  // In grpc-java 1.82 this logger prints a debugging line into the output of every program.
  private static final Logger TCP_METRICS_LOG =
      Logger.getLogger("io.grpc.netty.shaded.io.grpc.netty.TcpMetrics");

  static {
    TCP_METRICS_LOG.setLevel(Level.WARNING);
  }

  private final Endpoint endpoint;
  private final Loop loop;
  private final TlsFiles tls;
  // These channels take no new calls, but may still be finishing old ones.
  private final List<ManagedChannel> replaced = new ArrayList<>();
  private ManagedChannel channel;
  private long openedUs;
  boolean isHostUnknown;

  Connection(Endpoint endpoint, Loop loop, TlsFiles tls) {
    this.endpoint = endpoint;
    this.loop = loop;
    this.tls = tls;
  }

  ClientCall<byte[], byte[]> newCall(Rpc rpc, CallOptions options) {
    if (channel == null || needsReplacement()) {
      replaceChannel();
    }
    return channel.newCall(rpc.method, options);
  }

  /** Begins to close all channels, and returns them. */
  List<ManagedChannel> close() {
    if (channel != null) {
      replaced.add(channel);
    }
    replaced.forEach(ManagedChannel::shutdownNow);
    return replaced;
  }

  private boolean needsReplacement() {
    ConnectivityState state = channel.getState(false);
    boolean isPatient = state == ConnectivityState.CONNECTING || isHostUnknown;
    return state != ConnectivityState.READY
        && Time.nowUs() - openedUs > (isPatient ? PATIENT_GAP_US : RECONNECT_GAP_US);
  }

  /**
   * Names the resolver, because other libraries may change the default. An IP address needs none.
   */
  private NettyChannelBuilder newBuilder() {
    // Unlike sslContext(), credentials keep the handshake on the loop. So the seconds that a young
    // JVM may need for it are no ticks, and do not count against the member.
    ChannelCredentials credentials =
        endpoint.usesTls()
            ? NettySslContextChannelCredentials.create(tls.current())
            : InsecureChannelCredentials.create();
    String host = endpoint.host();
    return NetUtil.createByteArrayFromIpAddressString(host) == null
        ? NettyChannelBuilder.forTarget("dns:///" + host + ":" + endpoint.port(), credentials)
        : NettyChannelBuilder.forAddress(new InetSocketAddress(host, endpoint.port()), credentials);
  }

  private void replaceChannel() {
    replaced.removeIf(ManagedChannel::isTerminated);
    if (channel != null) {
      boolean hangs = channel.getState(false) == ConnectivityState.CONNECTING;
      replaced.add(hangs ? channel.shutdownNow() : channel.shutdown());
    }
    channel =
        newBuilder()
            .eventLoopGroup(loop.group)
            .channelType(NioSocketChannel.class)
            .withOption(ChannelOption.CONNECT_TIMEOUT_MILLIS, CONNECT_TIMEOUT_MS)
            .executor(loop)
            .keepAliveTime(KEEPALIVE_INTERVAL_S, TimeUnit.SECONDS)
            .keepAliveTimeout(KEEPALIVE_TIMEOUT_S, TimeUnit.SECONDS)
            // Unlike the default, a fixed window needs no pings, which servers count as abuse.
            .flowControlWindow(4 << 20)
            .maxInboundMessageSize(Integer.MAX_VALUE)
            .disableRetry()
            .disableServiceConfigLookUp()
            .userAgent("keel-java")
            .build();
    channel.getState(true);
    openedUs = Time.nowUs();
  }
}
