package keel.client.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Collectors;
import keel.client.KeelClient;
import keel.client.KeelClientBuilder;

/**
 * A cluster for a test, which the test can break. It runs on free ports until it is closed or the
 * JVM ends. With JUnit 5.11 or later, each test of this class gets a new one:
 *
 * <pre>{@code
 * class CheckoutTest {
 *   @AutoClose KeelSandbox cluster = KeelSandbox.start(3);
 * }
 * }</pre>
 *
 * <p>The faults take the words of keel-sandbox's commands, such as "leader", "n1,n2" or "all
 * clients --one-way". Each returns when it is in effect, and they add up until {@link #heal}. A
 * failure throws an {@link IllegalStateException}.
 *
 * <p>It needs the programs keel-sandbox and keeld, in the folder that KEEL_BIN names or else in
 * PATH.
 */
public final class KeelSandbox implements AutoCloseable {
  private final Process process;
  private final String endpoints;
  private final List<KeelClient> clients = new CopyOnWriteArrayList<>();

  private KeelSandbox(Process process, String endpoints) {
    this.process = process;
    this.endpoints = endpoints;
  }

  /**
   * Starts an empty cluster of 1, 3 or 5 members, and passes the flags to each keeld. It returns
   * when the cluster serves.
   */
  public static KeelSandbox start(int members, String... flags) {
    // The sandbox stops when its input ends, so also if the JVM is killed.
    Process process = launch(List.of("start", "--fixture", "--nodes=" + members, "--"), flags);
    try {
      BufferedReader output = process.inputReader(UTF_8);
      String line = Objects.requireNonNullElse(output.readLine(), "");
      if (line.startsWith("127.")) {
        return new KeelSandbox(process, line);
      }
      process.getOutputStream().close();
      String rest = output.lines().collect(Collectors.joining("\n"));
      throw new IllegalStateException(
          ("the sandbox has not started: " + line + "\n" + rest).trim());
    } catch (IOException e) {
      process.destroy();
      throw new UncheckedIOException(e);
    }
  }

  /**
   * Runs the functions once for each call of the program and each fault, and prints the report. It
   * needs no started sandbox, because each run gets a new member.
   *
   * @throws AssertionError with the report, if a check has failed
   * @throws IllegalStateException if nothing could be explored
   */
  public static void explore(Exploration test) {
    test.run();
  }

  /** Returns the addresses of the members, separated by commas. */
  public String endpoints() {
    return endpoints;
  }

  /** Returns a new client, which {@link #close} closes. */
  public KeelClient client() {
    return client(KeelClient.builder());
  }

  /** Like {@link #client()}, with the other options of this builder. */
  public KeelClient client(KeelClientBuilder builder) {
    KeelClient client = builder.endpoints(endpoints).build();
    clients.add(client);
    return client;
  }

  /** Cuts a member off from the others, as in "leader", or a link, as in "n1 clients". */
  public void cut(String links) {
    run("cut " + links);
  }

  /** Delays each sync, as in "7s" for all members, or "7s leader". */
  public void slowDisk(String words) {
    run("slow-disk " + words);
  }

  /** Suspends members. Their connections stay open and silent. */
  public void freeze(String members) {
    run("freeze " + members);
  }

  /** Kills members with SIGKILL. */
  public void kill(String members) {
    run("kill " + members);
  }

  /** Ends all faults, and waits until every member serves. */
  public void heal() {
    run("heal");
  }

  /** Runs any command of keel-sandbox, such as "delay 50ms", and returns its output. */
  public String run(String command) {
    String port = endpoints.split("[:,]")[1];
    Process child = launch(List.of("--port=" + port), command.trim().split("\\s+"));
    try (BufferedReader reader = child.inputReader(UTF_8)) {
      String output = reader.lines().collect(Collectors.joining("\n"));
      if (child.onExit().join().exitValue() != 0) {
        throw new IllegalStateException(output);
      }
      return output;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Closes the clients, stops the members, and deletes their data. */
  @Override
  public void close() {
    try {
      clients.forEach(KeelClient::close);
    } finally {
      process.destroy();
      process.onExit().join();
    }
  }

  static Process launch(List<String> first, String... rest) {
    String folder = Objects.requireNonNullElse(System.getenv("KEEL_BIN"), "");
    List<String> words = new ArrayList<>(List.of(Path.of(folder, "keel-sandbox").toString()));
    words.addAll(first);
    words.addAll(List.of(rest));
    try {
      return new ProcessBuilder(words).redirectErrorStream(true).start();
    } catch (IOException e) {
      throw new IllegalStateException(
          "cannot run " + words.get(0) + ": install keel-sandbox, or set KEEL_BIN to its folder",
          e);
    }
  }
}
