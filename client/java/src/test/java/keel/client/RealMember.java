package keel.client;

import java.io.IOException;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import keel.client.errors.KeelException;

/** A keeld from the folder that KEEL_BIN names. */
final class RealMember implements AutoCloseable {
  final String endpoint;
  private final Process process;

  RealMember(Path folder, String scheme, String... flags) throws IOException {
    this(folder, scheme, 0, flags);
  }

  /** The port 0 selects a free one. */
  RealMember(Path folder, String scheme, int port, String... flags) throws IOException {
    String peer;
    try (var first = new ServerSocket(0);
        var second = new ServerSocket(0)) {
      endpoint = scheme + "://127.0.0.1:" + (port != 0 ? port : first.getLocalPort());
      peer = "http://127.0.0.1:" + second.getLocalPort();
    }
    // The time limit ends the member even if this process is killed.
    List<String> command = new ArrayList<>(List.of("timeout", "900", program("keeld")));
    command.addAll(List.of("--listen-client-urls=" + endpoint, "--listen-peer-urls=" + peer));
    command.add("--data-dir=" + folder.resolve("data"));
    command.addAll(List.of(flags));
    process =
        new ProcessBuilder(command)
            .redirectErrorStream(true)
            .redirectOutput(folder.resolve("log").toFile())
            .start();
  }

  static String program(String name) {
    String folder = Objects.requireNonNull(System.getenv("KEEL_BIN"), "KEEL_BIN is not set");
    return Path.of(folder, name).toString();
  }

  /** Returns a client as soon as the member answers it. */
  KeelClient connect(KeelClientBuilder builder) {
    KeelClient client = builder.endpoints(endpoint).build();
    while (true) {
      try {
        client.get("ready");
        return client;
      } catch (KeelException.Unavailable e) {
        if (!process.isAlive()) {
          throw e;
        }
      }
    }
  }

  @Override
  public void close() {
    process.destroy();
    process.onExit().join();
  }
}
