import com.sun.management.OperatingSystemMXBean;
import java.lang.management.CompilationMXBean;
import java.lang.management.ManagementFactory;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.stream.LongStream;
import keel.client.KeelClient;

/**
 * The loads of many_bench.py in Java, with the flags and the output of tests/bench/shop/many. Each
 * caller is a chain of asynchronous calls, or with -threads a thread that waits.
 */
public final class ManyLoad {
  private static final long FIRST_KEY = 1_000_000_001;
  private static final int WARM_UPS_MAX = 30;

  private final KeelClient client;
  private final String load;
  private final int callers;
  private final int keys;
  private final boolean usesFutures;
  private final String prefix;
  private final byte[] value = new byte[64];
  private final AtomicLong puts = new AtomicLong();

  ManyLoad(KeelClient client, Map<String, String> flags) {
    this.client = client;
    load = flags.getOrDefault("-load", "put");
    callers = Integer.parseInt(flags.getOrDefault("-callers", "1"));
    keys = Integer.parseInt(flags.getOrDefault("-keys", "20000"));
    usesFutures = !flags.containsKey("-threads");
    prefix = load.equals("put") ? Long.toHexString(System.currentTimeMillis()) + "/" : "read/";
  }

  public static void main(String[] arguments) {
    Map<String, String> flags = new HashMap<>();
    for (String argument : arguments) {
      String[] parts = argument.split("=", 2);
      flags.put(parts[0], parts[parts.length - 1]);
    }
    double seconds = Double.parseDouble(flags.getOrDefault("-duration", "2s").replace("s", ""));
    var builder = KeelClient.builder().endpoints(flags.get("-endpoints").split(","));
    try (KeelClient client = builder.singleCalls(flags.containsKey("-single-calls")).build()) {
      var many = new ManyLoad(client, flags);
      if (many.load.equals("fill")) {
        many.repeat(() -> many.puts.get() >= many.keys);
      } else {
        many.warmUp(seconds / 2);
        many.measure(seconds);
      }
    }
  }

  /** Repeats a short load until the JIT compiler is busy for less than a twentieth of one. */
  void warmUp(double seconds) {
    CompilationMXBean compiler = ManagementFactory.getCompilationMXBean();
    for (int round = 0; round < WARM_UPS_MAX; round++) {
      long beforeMs = compiler.getTotalCompilationTime();
      repeat(after(seconds));
      if (compiler.getTotalCompilationTime() - beforeMs < 1e3 * seconds / 20) {
        return;
      }
    }
  }

  void measure(double seconds) {
    var system = ManagementFactory.getPlatformMXBean(OperatingSystemMXBean.class);
    System.out.println("started");
    long beganNs = System.nanoTime();
    long cpuBeforeNs = system.getProcessCpuTime();
    long[] latenciesNs = repeat(after(seconds));
    long elapsedNs = System.nanoTime() - beganNs;
    long cpuNs = system.getProcessCpuTime() - cpuBeforeNs;
    int count = latenciesNs.length;
    Arrays.sort(latenciesNs);
    System.out.printf(
        Locale.ROOT,
        "{\"count\": %d, \"rate\": %f, \"p99_ms\": %f, \"client_cpu_us\": %f}%n",
        count,
        1e9 * count / elapsedNs,
        latenciesNs[(int) (count * 99L / 100)] / 1e6,
        cpuNs / 1e3 / count);
  }

  private static BooleanSupplier after(double seconds) {
    long endNs = System.nanoTime() + (long) (1e9 * seconds);
    return () -> System.nanoTime() - endNs > 0;
  }

  /** Lets each caller call until the load is over, and returns the latencies. */
  private long[] repeat(BooleanSupplier isOver) {
    List<Caller> all = new ArrayList<>();
    // Threads start slowly once the first ones keep the processors busy.
    var gate = new CompletableFuture<Void>();
    for (int i = 0; i < callers; i++) {
      var caller = new Caller(isOver);
      all.add(caller);
      if (usesFutures) {
        gate.thenRun(caller::startCall);
      } else {
        new Thread(() -> caller.callUntilOver(gate)).start();
      }
    }
    gate.complete(null);
    return all.stream().flatMapToLong(caller -> caller.done.join().build()).toArray();
  }

  private String nextKey() {
    long number =
        load.equals("get") ? ThreadLocalRandom.current().nextInt(keys) : puts.getAndIncrement();
    return prefix + (FIRST_KEY + number);
  }

  private final class Caller {
    final CompletableFuture<LongStream.Builder> done = new CompletableFuture<>();
    private final LongStream.Builder latenciesNs = LongStream.builder();
    private final BooleanSupplier isOver;

    Caller(BooleanSupplier isOver) {
      this.isOver = isOver;
    }

    void callUntilOver(CompletableFuture<Void> gate) {
      gate.join();
      try {
        do {
          long sentNs = System.nanoTime();
          if (load.equals("get")) {
            client.get(nextKey()).orElseThrow();
          } else {
            client.put(nextKey(), value);
          }
          latenciesNs.add(System.nanoTime() - sentNs);
        } while (!isOver.getAsBoolean());
        done.complete(latenciesNs);
      } catch (RuntimeException e) {
        done.completeExceptionally(e);
      }
    }

    void startCall() {
      long sentNs = System.nanoTime();
      CompletableFuture<?> call =
          load.equals("get") ? client.async().get(nextKey()) : client.async().put(nextKey(), value);
      call.whenComplete(
          (result, error) -> {
            latenciesNs.add(System.nanoTime() - sentNs);
            if (error != null) {
              done.completeExceptionally(error);
            } else if (isOver.getAsBoolean()) {
              done.complete(latenciesNs);
            } else {
              startCall();
            }
          });
    }
  }
}
