package keel.spring;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.sun.net.httpserver.HttpServer;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationHandler;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.SenderContext;
import java.net.InetSocketAddress;
import java.util.HexFormat;
import keel.client.KeelClient;
import keel.client.errors.KeelException;
import keel.client.testing.KeelSandbox;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Follows the calls of an application into Micrometer, and into the traces of a member. */
@Timeout(value = 300, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ObservationIT {
  private static final String SPAN_ID = "checkout";

  /** Stands in for a tracer. The id of a span is the name of its parent. */
  static class Tracer implements ObservationHandler<SenderContext<Object>> {
    @Override
    public boolean supportsContext(Observation.Context context) {
      return context instanceof SenderContext && context.getParentObservation() != null;
    }

    @Override
    public void onStart(SenderContext<Object> context) {
      String parent = context.getParentObservation().getContextView().getName();
      String id = HexFormat.of().formatHex(parent.getBytes(ISO_8859_1));
      String header = "00-" + "1".repeat(32) + "-" + id + "-01";
      context.getSetter().set(context.getCarrier(), "traceparent", header);
    }
  }

  @Test
  void callsAreTimedAndAnAsynchronousTransactionContinuesItsTraceInTheServer() throws Exception {
    var received = new StringBuffer();
    var collector = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    collector.createContext(
        "/",
        exchange -> {
          received.append(new String(exchange.getRequestBody().readAllBytes(), ISO_8859_1));
          exchange.sendResponseHeaders(200, -1);
          exchange.close();
        });
    collector.start();
    String address =
        "--distributed-tracing-address=http://127.0.0.1:" + collector.getAddress().getPort();
    try (var cluster = KeelSandbox.start(1, "--enable-distributed-tracing", address);
        var app = FailoverIT.run(cluster)) {
      KeelClient keel = app.getBean(KeelClient.class);
      Member.await(() -> keel.async().get("key").handle((found, error) -> error == null).join());
      keel.put("key", "not a number");
      var refusal = assertThrows(KeelException.class, () -> keel.add("key", 1));
      var meters = app.getBean(MeterRegistry.class);
      var puts = meters.get("keel.client.call").tag("rpc.method", "etcdserverpb.KV/Put");
      assertEquals(1, puts.tag("error", "none").timer().count());
      var adds = meters.get("keel.client.call").tag("rpc.method", "keel.api.KV/Txn");
      assertEquals(1, adds.tag("error", refusal.getClass().getSimpleName()).timer().count());

      var registry = app.getBean(ObservationRegistry.class);
      registry.observationConfig().observationHandler(new Tracer());
      Observation.createNotStarted(SPAN_ID, registry)
          .observe(() -> keel.async().transact(txn -> txn.get("key", String.class)).join());
      Member.await(() -> received.indexOf(SPAN_ID) >= 0);
    } finally {
      collector.stop(0);
    }
  }
}
