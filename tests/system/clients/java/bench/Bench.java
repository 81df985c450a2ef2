import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.LongStream;
import keel.client.KeelClient;

/** Measures this library or jetcd. ../../README.md describes the flags. */
public final class Bench {
  // The JVM needs this long to compile the hot code.
  private static final long WARM_UP_NS = 10_000_000_000L;
  private static final byte[] VALUE = "v".repeat(100).getBytes(StandardCharsets.UTF_8);

  private interface Store {
    void put(String key) throws Exception;

    void get(String key) throws Exception;
  }

  private static final class Keel implements Store {
    private final KeelClient client;

    Keel(String[] endpoints) {
      client = KeelClient.builder().endpoints(endpoints).build();
    }

    @Override
    public void put(String key) {
      client.put(key, VALUE);
    }

    @Override
    public void get(String key) {
      client.get(key).orElseThrow();
    }
  }

  private static final class Jetcd implements Store {
    private final KV client;

    Jetcd(String[] endpoints) {
      String[] urls =
          Arrays.stream(endpoints)
              .map(each -> each.contains("://") ? each : "http://" + each)
              .toArray(String[]::new);
      client = Client.builder().endpoints(urls).build().getKVClient();
    }

    @Override
    public void put(String key) throws Exception {
      client.put(ByteSequence.from(key, StandardCharsets.UTF_8), ByteSequence.from(VALUE)).get();
    }

    @Override
    public void get(String key) throws Exception {
      client.get(ByteSequence.from(key, StandardCharsets.UTF_8)).get().getKvs().get(0);
    }
  }

  private Bench() {}

  public static void main(String[] arguments) {
    try {
      run(arguments);
    } catch (Exception e) {
      e.printStackTrace();
      System.exit(1);
    }
    // jetcd's threads would keep the JVM running.
    System.exit(0);
  }

  private static void run(String[] arguments) throws Exception {
    Map<String, String> flags = new HashMap<>();
    for (int i = 0; i + 1 < arguments.length; i += 2) {
      flags.put(arguments[i], arguments[i + 1]);
    }
    String[] endpoints = flags.get("--endpoints").split(",");
    boolean isKeel = flags.get("--library").equals("keel");
    boolean puts = flags.get("--op").equals("put");
    double seconds = Double.parseDouble(flags.get("--seconds"));
    Store store = isKeel ? new Keel(endpoints) : new Jetcd(endpoints);

    long startNs = System.nanoTime() + WARM_UP_NS;
    long endNs = startNs + (long) (seconds * 1e9);
    ExecutorService pool = Executors.newCachedThreadPool();
    List<Future<long[]>> workers = new ArrayList<>();
    for (int i = 0; i < Integer.parseInt(flags.get("--concurrency")); i++) {
      String key = "bench/" + i;
      workers.add(pool.submit(() -> work(store, key, puts, startNs, endNs)));
    }
    LongStream.Builder all = LongStream.builder();
    for (Future<long[]> worker : workers) {
      Arrays.stream(worker.get()).forEach(all);
    }
    long[] latenciesNs = all.build().sorted().toArray();
    System.out.printf(
        Locale.ROOT,
        "{\"library\": \"%s\", \"rate\": %.1f, \"median_ms\": %.3f}%n",
        isKeel ? "keel" : "jetcd",
        latenciesNs.length / seconds,
        latenciesNs[latenciesNs.length / 2] / 1e6);
  }

  /** Returns the latencies of the calls that began after the warm-up. */
  private static long[] work(Store store, String key, boolean puts, long startNs, long endNs)
      throws Exception {
    LongStream.Builder latenciesNs = LongStream.builder();
    store.put(key);
    for (long beganNs = System.nanoTime(); beganNs < endNs; beganNs = System.nanoTime()) {
      if (puts) {
        store.put(key);
      } else {
        store.get(key);
      }
      if (beganNs >= startNs) {
        latenciesNs.add(System.nanoTime() - beganNs);
      }
    }
    return latenciesNs.build().toArray();
  }
}
