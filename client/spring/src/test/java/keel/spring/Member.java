package keel.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.function.BooleanSupplier;
import keel.client.KeelClient;
import keel.client.KeelClientBuilder;
import keel.client.Op;
import keel.client.Range;
import keel.client.Txn;
import keel.client.config.ConfigOptions;
import keel.client.config.LiveConfig;
import keel.client.config.RawConfig;
import keel.client.errors.KeelException;
import keel.client.internal.live.Json;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;

/** A keeld from the folder that KEEL_BIN names, and the things that the tests do with it. */
final class Member implements AutoCloseable {
  final String endpoint;
  final KeelClient client;
  private final ProcessBuilder command;
  private Process process;

  Member(Path folder) throws IOException {
    this(folder, "http", KeelClient.builder());
  }

  Member(Path folder, String scheme, KeelClientBuilder builder, String... flags)
      throws IOException {
    // The time limit ends the member even if this process is killed.
    List<String> words = new ArrayList<>(List.of("timeout", "900", program("keeld")));
    try (var first = new ServerSocket(0);
        var second = new ServerSocket(0)) {
      endpoint = scheme + "://127.0.0.1:" + first.getLocalPort();
      words.add("--listen-peer-urls=http://127.0.0.1:" + second.getLocalPort());
    }
    words.addAll(List.of("--listen-client-urls=" + endpoint, "--data-dir=" + folder + "/data"));
    words.addAll(List.of(flags));
    command = new ProcessBuilder(words).redirectErrorStream(true);
    command.redirectOutput(folder.resolve("log").toFile());
    client = builder.endpoints(endpoint).timeout(Duration.ofMinutes(2)).build();
    start();
  }

  static String program(String name) {
    String folder = Objects.requireNonNull(System.getenv("KEEL_BIN"), "KEEL_BIN is not set");
    return Path.of(folder, name).toString();
  }

  static void keelctl(String... arguments) throws Exception {
    List<String> words = new ArrayList<>(List.of(program("keelctl")));
    words.addAll(List.of(arguments));
    Process run = new ProcessBuilder(words).redirectErrorStream(true).start();
    String output = new String(run.getInputStream().readAllBytes());
    assertEquals(0, run.waitFor(), output);
  }

  /** The timeout of the test ends a wait that would last forever. */
  static void await(BooleanSupplier condition) throws InterruptedException {
    while (!condition.getAsBoolean()) {
      Thread.sleep(10);
    }
  }

  void start() throws IOException {
    process = command.start();
    while (true) {
      try {
        client.get("ready");
        return;
      } catch (KeelException.Unavailable e) {
        if (!process.isAlive()) {
          throw e;
        }
      }
    }
  }

  void stop() {
    process.destroy();
    process.onExit().join();
  }

  /** Starts an application. It has no web server, unless the properties ask for one. */
  ConfigurableApplicationContext run(Class<?> application, String... properties) {
    return new SpringApplicationBuilder(application)
        .properties(
            "keel.endpoints=" + endpoint,
            "spring.main.web-application-type=none",
            "spring.main.banner-mode=off",
            "spring.main.register-shutdown-hook=false",
            "spring.cloud.inetutils.ignored-interfaces=.*",
            "logging.level.root=off")
        .properties(properties)
        .run();
  }

  /** Replaces all keys under the prefix in one revision. Each line is NAME=VALUE. */
  void write(String prefix, String... lines) {
    client.transactWithoutResult(
        txn -> {
          txn.list(Range.prefix(prefix)).forEach(key -> txn.delete(key.key()));
          for (String line : lines) {
            String[] parts = line.split("=", 2);
            txn.put(prefix + parts[0], parts[1]);
          }
        });
  }

  /** Releases a candidate to the instances in zone a, and returns its version. */
  String release(String prefix, String... lines) {
    write("__keel/candidates/" + prefix, lines);
    // The library loads no config from __keel/, and a copy has the same version.
    write("copies/" + prefix, lines);
    String version =
        LiveConfig.prepare(client, "copies/" + prefix, ConfigOptions.of(RawConfig.class))
            .current()
            .version();
    String release =
        "{'version': '%s', 'targets': [{'percent': 100, 'labels': {'zone': 'a'}}]}"
            .formatted(version);
    client.put("__keel/releases/" + prefix, release.replace('\'', '"'));
    return version;
  }

  void abort(String prefix) {
    client.commit(
        Txn.of(
            Op.delete(Range.key("__keel/releases/" + prefix)),
            Op.delete(Range.prefix("__keel/candidates/" + prefix))));
  }

  /** Returns the report of the only instance, or a missing node. */
  JsonNode report(String prefix) {
    var keys = client.page(Range.prefix("__keel/instances/" + prefix + "@")).entries();
    return Json.parse(keys.isEmpty() ? new byte[0] : keys.get(0).bytes());
  }

  /** Waits until the instance reports that it has rejected this version, and returns the reason. */
  String awaitRejection(String prefix, String version) throws InterruptedException {
    await(() -> report(prefix).at("/rejected/version").asText().equals(version));
    return report(prefix).at("/rejected/reason").asText();
  }

  void awaitVersion(String prefix, String version) throws InterruptedException {
    await(() -> report(prefix).path("version").asText().equals(version));
  }

  /** Waits until the instance has taken this version, and returns what needs a restart. */
  List<String> awaitNeedsRestart(String prefix, String version) throws InterruptedException {
    await(() -> report(prefix).findValuesAsText("version").contains(version));
    JsonNode report = report(prefix);
    assertEquals(version, report.path("version").asText(), report.toString());
    List<String> names = new ArrayList<>();
    report.path("needs_restart").forEach(name -> names.add(name.asText()));
    assertEquals(!names.isEmpty(), report.has("needs_restart"));
    return names;
  }

  @Override
  public void close() {
    client.close();
    stop();
  }
}
