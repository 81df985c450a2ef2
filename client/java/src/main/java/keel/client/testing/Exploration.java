package keel.client.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import keel.client.KeelClient;
import keel.client.KeelClientBuilder;

/**
 * The functions of a test for {@link KeelSandbox#explore}. The runs follow one another, so the
 * functions may share variables that the setup resets. The program and the rival can overlap.
 *
 * <pre>{@code
 * KeelSandbox.explore(new Exploration()
 *     .setup(client -> client.put("balance", 100))
 *     .program(client -> checkout(client, "order-1"))
 *     .check(client -> assertEquals(70, client.get("balance", int.class).orElseThrow())));
 * }</pre>
 */
public final class Exploration {
  /** A function that gets a new client. It fails only by throwing, as an assertion does. */
  @FunctionalInterface
  public interface Action {
    /** Uses the client, which is closed afterwards. */
    void run(KeelClient client) throws Throwable;
  }

  private final Map<String, Action> actions = new HashMap<>();
  private KeelClientBuilder builder = KeelClient.builder();
  private String[] flags = {};

  /** Makes an exploration that still needs a program and a check. */
  public Exploration() {}

  /** Sets the function that stores the data that the program needs. It is optional. */
  public Exploration setup(Action action) {
    return with("setup", action);
  }

  /** Sets the function whose calls get the faults. If it fails, it is called once more. */
  public Exploration program(Action action) {
    return with("program", action);
  }

  /** Sets another client that wants the same data. It is optional, and may fail. */
  public Exploration rival(Action action) {
    return with("rival", action);
  }

  /** Sets the function that asserts that the data is right after the run. */
  public Exploration check(Action action) {
    return with("check", action);
  }

  /** Sets the options of each client. To confirm a finding can take as long as their timeout. */
  public Exploration client(KeelClientBuilder builder) {
    this.builder = Objects.requireNonNull(builder);
    return this;
  }

  /** Sets flags for {@code keel-sandbox explore}, such as "--faults=pause". */
  public Exploration flags(String... flags) {
    this.flags = flags.clone();
    return this;
  }

  private Exploration with(String role, Action action) {
    actions.put(role, Objects.requireNonNull(action));
    return this;
  }

  void run() {
    if (!actions.containsKey("program") || !actions.containsKey("check")) {
      throw new IllegalStateException("an Exploration needs a program and a check");
    }
    List<String> words = new ArrayList<>(List.of("explore", "--fixture"));
    words.addAll(List.of(flags));
    Stream.of("setup", "rival").filter(actions::containsKey).forEach(words::add);
    Process process = KeelSandbox.launch(words);
    StringBuilder report = new StringBuilder();
    try (BufferedReader output = process.inputReader(UTF_8);
        PrintWriter input = new PrintWriter(process.getOutputStream(), true, UTF_8)) {
      for (String line = output.readLine(); line != null; line = output.readLine()) {
        if (!line.startsWith("@start ")) {
          report.append(line).append('\n');
          continue;
        }
        String[] start = line.split(" ");
        Thread thread = new Thread(() -> input.println(start[1] + " " + call(start[2], start[3])));
        thread.setDaemon(true); // a function may never return
        thread.start();
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    switch (process.onExit().join().exitValue()) {
      case 0 -> System.out.print(report);
      case 1 -> throw new AssertionError(report);
      default -> throw new IllegalStateException(report.toString());
    }
  }

  private String call(String role, String endpoint) {
    try (KeelClient client = connect(endpoint)) {
      actions.get(role).run(client);
      return "ok";
    } catch (Throwable e) {
      return "failed " + e.toString().replaceAll("\\R", "\013");
    }
  }

  private KeelClient connect(String endpoint) {
    synchronized (builder) {
      return builder.endpoints(endpoint).build();
    }
  }
}
