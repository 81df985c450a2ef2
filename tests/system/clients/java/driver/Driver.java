import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import keel.client.Event;
import keel.client.KeelClient;
import keel.client.KeelClientBuilder;
import keel.client.Leadership;
import keel.client.Lease;
import keel.client.Listing;
import keel.client.Lock;
import keel.client.Watch;
import keel.client.WatchOptions;
import keel.client.config.LiveConfig;
import keel.client.errors.KeelException;
import keel.client.services.Resolver;

/** Turns lines of JSON into calls of the Java library. ../../README.md describes the protocol. */
public final class Driver {
  private static final int THREADS = 64;

  private final Map<String, AutoCloseable> objects = new ConcurrentHashMap<>();
  private final Map<String, CompletableFuture<KeelException>> losses = new ConcurrentHashMap<>();

  record Person(String name, long age, List<String> tags) {}

  public static void main(String[] arguments) throws IOException {
    var driver = new Driver();
    var pool =
        new ThreadPoolExecutor(THREADS, THREADS, 0, TimeUnit.SECONDS, new LinkedBlockingQueue<>());
    // With all threads there from the start, any further one is the library's.
    pool.prestartAllCoreThreads();
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    try {
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        JsonNode request = Wire.JSON.readTree(line);
        pool.execute(() -> Wire.print(driver.answer(request).set("id", request.get("id"))));
      }
    } catch (IOException e) {
      e.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
    Runtime.getRuntime().halt(0);
  }

  private ObjectNode answer(JsonNode request) {
    try {
      String name = request.path("name").asText();
      switch (request.get("op").asText()) {
        case "open" -> objects.put(name, open(request));
        case "close" -> objects.get(name).close();
        case "proclaim" ->
            ((Leadership) objects.get(name)).proclaim(Wire.bytes(request.get("value")));
        case "alive" -> {
          AutoCloseable held = objects.get(name);
          boolean isAlive = held instanceof Lock lock ? lock.isAlive() : ((Lease) held).isAlive();
          KeelException loss = losses.get(name).getNow(null);
          return Wire.object("alive", isAlive).set("loss", loss == null ? null : Wire.show(loss));
        }
        case "current" -> {
          return Live.show((LiveConfig<?>) objects.get(name));
        }
        case "instances" -> {
          return Live.show((Resolver) objects.get(name));
        }
        case "pick" -> {
          return Live.pick((Resolver) objects.get(name), request);
        }
        case "census" -> {
          return Wire.object("tasks", Thread.getAllStackTraces().size());
        }
        default -> {
          return call((KeelClient) objects.get(request.get("client").asText()), request);
        }
      }
      return Wire.object();
    } catch (Throwable e) {
      return Wire.show(e);
    }
  }

  private static KeelClient open(JsonNode request) {
    KeelClientBuilder builder = KeelClient.builder();
    if (request.has("endpoints")) {
      builder.endpoints(Wire.JSON.convertValue(request.get("endpoints"), String[].class));
    }
    if (request.has("ca")) {
      builder.trustedCa(Path.of(request.get("ca").asText()));
    }
    if (request.has("cert")) {
      builder.certificate(
          Path.of(request.get("cert").asText()), Path.of(request.path("key").asText()));
    }
    if (request.has("user")) {
      builder.login(request.get("user").asText(), request.path("password").asText());
    }
    if (request.has("timeout_ms")) {
      builder.timeout(Duration.ofMillis(request.get("timeout_ms").asLong()));
    }
    builder.singleCalls(request.path("single_calls").asBoolean());
    return builder.etcdLocks(request.path("etcd_locks").asBoolean()).build();
  }

  private ObjectNode call(KeelClient client, JsonNode request) throws IOException {
    CharSequence key = request.has("key") ? Wire.key(request.get("key")) : null;
    return switch (request.get("op").asText()) {
      case "get" -> Wire.object("kv", client.get(key).map(Wire::show).orElse(null));
      case "put" -> {
        byte[] value = Wire.bytes(request.get("value"));
        yield Wire.object(
            "revision",
            request.path("create_only").asBoolean()
                ? client.create(key, value, Wire.expiry(request))
                : client.put(key, value, Wire.expiry(request)));
      }
      case "delete" -> Wire.object("deleted", client.delete(Wire.range(request)));
      case "list" -> {
        Listing listing = client.list(Wire.range(request));
        yield Wire.object("kvs", listing.stream().map(Wire::show).toList())
            .put("revision", listing.revision());
      }
      // Counters use the asynchronous calls, so that the faults test these too.
      case "add" ->
          Wire.object(
              "value",
              client.async().add(key, request.get("delta").asLong(), Wire.bounds(request)).join());
      case "ttl" ->
          Wire.object("ttl_ms", client.timeToLive(key).map(Duration::toMillis).orElse(null));
      case "renew" ->
          Wire.object(
              "renewed", client.renew(key, Duration.ofMillis(request.get("ttl_ms").asLong())));
      case "put_typed" -> Wire.object("revision", client.put(key, toTyped(request)));
      case "get_typed" -> Wire.object("value", getTyped(client, key, request).orElse(null));
      case "put_sample" ->
          Wire.object("revision", client.put(key, Samples.find(request.get("sample").asText())));
      case "get_sample" ->
          Wire.object("is_equal", Samples.isStored(client, key, request.get("sample").asText()));
      case "txn" -> Transactions.txn(client, request, name -> (Lock) objects.get(name));
      case "transact" -> Transactions.transact(client, request);
      case "steps" -> Program.run(client, request);
      case "insert" -> Tables.insert(client, request);
      case "order" -> Tables.order(client, request);
      case "finish_twice" -> Tables.finishTwice(client, request);
      case "query" -> Tables.query(client, request);
      case "sell" -> Tables.sell(client, request);
      case "new_order" -> Tables.newOrder(client, request);
      case "modify" -> Tables.modify(client, request);
      case "leader" -> Wire.showValue(client.leader(Wire.key(request.get("election"))));
      default -> hold(client, request);
    };
  }

  private static Object toTyped(JsonNode request) throws IOException {
    JsonNode value = request.get("value");
    return switch (request.get("type").asText()) {
      case "text" -> value.asText();
      case "int" -> value.asLong();
      case "bytes" -> Wire.bytes(value);
      case "json" -> Wire.JSON.treeToValue(value, Person.class);
      default -> com.google.protobuf.Duration.newBuilder().setSeconds(value.asLong()).build();
    };
  }

  private static Optional<?> getTyped(KeelClient client, CharSequence key, JsonNode request) {
    return switch (request.get("type").asText()) {
      case "text" -> client.get(key, String.class);
      case "int" -> client.get(key, Long.class);
      case "bytes" -> client.get(key, byte[].class).map(Wire::show);
      case "json" -> client.get(key, Person.class);
      default -> client.get(key, com.google.protobuf.Duration.class).map(each -> each.getSeconds());
    };
  }

  /** Runs a request that leaves an object under a name. */
  private ObjectNode hold(KeelClient client, JsonNode request) {
    String name = request.path("name").asText();
    Duration ttl = Duration.ofSeconds(request.path("ttl_s").asLong());
    return switch (request.get("op").asText()) {
      case "watch" -> {
        WatchOptions options =
            request.has("start")
                ? WatchOptions.fromRevision(request.get("start").asLong())
                : WatchOptions.fromNow();
        options = request.path("previous").asBoolean() ? options.withPrevious() : options;
        yield stream(name, client.watch(Wire.range(request), options), Driver::show);
      }
      case "observe" ->
          stream(
              name,
              client.observe(Wire.key(request.get("election"))),
              leader -> Wire.object("leader", Wire.show(leader.bytes())));
      case "lease" -> Wire.object("lease", keep(name, client.lease(ttl)).id());
      case "lock" -> {
        CharSequence lockName = Wire.key(request.get("lock"));
        Optional<Lock> lock =
            request.has("wait_ms")
                ? client.tryLock(lockName, Duration.ofMillis(request.get("wait_ms").asLong()), ttl)
                : Optional.of(client.lock(lockName, ttl));
        yield Wire.object("key", lock.map(held -> keep(name, held).key()).orElse(null));
      }
      case "campaign" -> {
        CharSequence election = Wire.key(request.get("election"));
        Leadership won = client.campaign(election, Wire.bytes(request.get("value")), ttl);
        yield Wire.object("key", keep(name, won).key());
      }
      case "load_config" -> Live.show(keep(name, Live.loadConfig(client, request)));
      case "resolve" -> Live.show(keep(name, Live.resolve(client, request)));
      case "work" -> {
        keep(name, Tables.work(client, request));
        yield Wire.object();
      }
      case "register" -> {
        keep(name, Live.register(client, request));
        yield Wire.object();
      }
      default -> throw new IllegalArgumentException("unknown request " + request);
    };
  }

  private <T extends AutoCloseable> T keep(String name, T object) {
    objects.put(name, object);
    if (object instanceof Lock lock) {
      losses.put(name, lock.onLost());
    } else if (object instanceof Lease lease) {
      losses.put(name, lease.onLost());
    }
    return object;
  }

  private <T> ObjectNode stream(String name, Watch<T> watch, Function<T, ObjectNode> show) {
    CompletableFuture<Void> ended =
        watch
            .listen(change -> Wire.print(show.apply(change).put("stream", name)))
            .exceptionally(
                error -> {
                  Wire.print(Wire.show(error).put("stream", name));
                  return null;
                });
    objects.put(
        name,
        () -> {
          watch.close();
          ended.join();
        });
    return Wire.object();
  }

  private static ObjectNode show(Event event) {
    return Wire.object(
        "events",
        List.of(
            Wire.object("type", event.type().name().toLowerCase(Locale.ROOT))
                .putPOJO("kv", Wire.show(event.entry()))
                .putPOJO("previous", event.previous().map(Wire::show).orElse(null))));
  }
}
