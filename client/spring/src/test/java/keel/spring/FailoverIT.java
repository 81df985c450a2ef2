package keel.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import keel.client.KeelClient;
import keel.client.Range;
import keel.client.testing.KeelSandbox;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Configuration;

/** Runs an application that also has jetcd on its class path, and breaks its cluster. */
@Timeout(value = 300, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
@ExtendWith(OutputCaptureExtension.class)
class FailoverIT {
  @AutoClose private final KeelSandbox cluster = KeelSandbox.start(3);

  @Configuration(proxyBeanMethods = false)
  @EnableAutoConfiguration(exclude = DataSourceAutoConfiguration.class)
  static class Orders {}

  static ConfigurableApplicationContext run(KeelSandbox cluster) {
    return new SpringApplicationBuilder(Orders.class)
        .properties(
            "keel.endpoints=" + cluster.endpoints(),
            "keel.timeout=2m",
            "spring.main.web-application-type=none",
            "spring.main.banner-mode=off",
            "spring.main.register-shutdown-hook=false",
            "spring.cloud.inetutils.ignored-interfaces=.*",
            "logging.level.root=off",
            "logging.level.keel.client.Watch=warn")
        .run();
  }

  @Test
  void aFrozenLeaderLosesNoOrderAndAListenerThatThrowsIsLogged(CapturedOutput output)
      throws InterruptedException {
    try (var app = run(cluster)) {
      KeelClient keel = app.getBean(KeelClient.class);
      assertEquals(Duration.ofMinutes(2), app.getBean(KeelConnection.class).settings().timeout());
      // On a busy machine, the first connection may take longer than a new client waits.
      Member.await(() -> keel.async().get("orders").handle((found, error) -> error == null).join());
      CompletableFuture<Void> listening =
          keel.watch(Range.key("orders"))
              .listen(
                  event -> {
                    throw new IllegalStateException("a bug in the listener");
                  });

      cluster.freeze("leader");
      var orders = Stream.generate(() -> keel.async().add("orders", 1)).limit(50).toList();
      assertEquals(
          LongStream.rangeClosed(1, 50).boxed().toList(),
          orders.stream().map(CompletableFuture::join).sorted().toList());
      assertThrows(CompletionException.class, listening::join);
      assertTrue(output.getAll().contains("a bug in the listener"));
    }

    cluster.slowDisk("1ms n1");
    assertTrue(cluster.run("status").contains("Each sync of n1"));
    cluster.heal();
    try (var jetcd = Client.builder().target("ip:///" + cluster.endpoints()).build()) {
      var found = jetcd.getKVClient().get(ByteSequence.from("orders", UTF_8)).join();
      assertEquals("50", found.getKvs().get(0).getValue().toString(UTF_8));
    }
  }
}
