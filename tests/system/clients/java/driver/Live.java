import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import keel.client.KeelClient;
import keel.client.config.ConfigOptions;
import keel.client.config.ConfigVersion;
import keel.client.config.LiveConfig;
import keel.client.config.RawConfig;
import keel.client.services.Registration;
import keel.client.services.Resolver;
import keel.client.services.ResolverOptions;
import keel.client.services.ServiceInstance;

/** The requests for live config and services. */
final class Live {
  // The type is a record with a bean in it, so that the scenarios cover both.
  record Shop(String name, long limit, List<String> tags, Database db) {
    Shop {
      name = name == null ? "" : name;
      tags = tags == null ? List.of() : tags;
      db = db == null ? new Database() : db;
    }
  }

  static final class Database {
    public String host = "";
    public long port;
  }

  private Live() {}

  static LiveConfig<Shop> loadConfig(KeelClient client, JsonNode request) {
    String name = request.get("name").asText();
    var loaded = new CompletableFuture<LiveConfig<Shop>>();
    ConfigOptions<Shop> options =
        ConfigOptions.of(Shop.class)
            .check(shop -> check(shop, request))
            .onChange(
                version -> {
                  Wire.print(Wire.object("config", show(version)).put("stream", name));
                  if (version.value().name().equals("callback crashes")) {
                    throw new AssertionError("the callback crashes");
                  } else if (version.value().name().equals("callback closes")) {
                    loaded.join().close();
                    Wire.print(Wire.object("closed", true).put("stream", name));
                  }
                });
    if (request.has("instance")) {
      options.instance(request.get("instance").asText());
    }
    if (request.has("labels")) {
      options.labels(labels(request));
    }
    if (request.has("cache_directory")) {
      options.cacheDirectory(Path.of(request.get("cache_directory").asText()));
    }
    if (request.path("allow_empty").asBoolean()) {
      options.allowEmpty();
    }
    options.whileHealthy(() -> isHealthy(request));
    loaded.complete(LiveConfig.load(client, request.get("prefix").asText(), options));
    return loaded.join();
  }

  static Registration register(KeelClient client, JsonNode request) {
    var instance =
        new ServiceInstance(
            request.get("address").asText(), request.path("weight").asInt(1), labels(request));
    return Registration.start(
        client, request.get("service").asText(), instance, () -> isHealthy(request));
  }

  private static boolean isHealthy(JsonNode request) {
    try {
      Path file = Path.of(request.path("ill_file").asText("/no-such-file"));
      while (Files.readString(file).equals("hang")) {
        Thread.sleep(50);
      }
      if (Files.readString(file).equals("throw")) {
        throw new IllegalStateException("the database is down");
      }
      return false;
    } catch (IOException | InterruptedException e) {
      return true;
    }
  }

  static Resolver resolve(KeelClient client, JsonNode request) {
    String name = request.get("name").asText();
    ResolverOptions options =
        ResolverOptions.defaults()
            .onChange(list -> Wire.print(Wire.object("instances", list).put("stream", name)));
    if (request.has("cache_directory")) {
      options.cacheDirectory(Path.of(request.get("cache_directory").asText()));
    }
    return Resolver.start(client, request.get("service").asText(), options);
  }

  static ObjectNode pick(Resolver resolver, JsonNode request) {
    boolean isRoundRobin = request.path("round_robin").asBoolean();
    return Wire.object(
        "addresses",
        Stream.generate(() -> isRoundRobin ? resolver.pickRoundRobin() : resolver.pick())
            .limit(request.get("count").asLong())
            .map(picked -> picked.map(ServiceInstance::address).orElse(null))
            .toList());
  }

  static ObjectNode show(LiveConfig<?> config) {
    return Wire.object("config", show(config.current()))
        .putPOJO("rejected", config.rejected().orElse(null));
  }

  static ObjectNode show(Resolver resolver) {
    return Wire.object("instances", resolver.instances()).put("is_stale", resolver.isStale());
  }

  private static ObjectNode show(ConfigVersion<?> version) {
    RawConfig raw = version.raw();
    return Wire.object("value", version.value())
        .putPOJO(
            "raw",
            raw.names().stream()
                .map(name -> List.of(Wire.show(name.bytes()), Wire.show(raw.bytes(name).get())))
                .toList())
        .put("version", version.version())
        .put("is_candidate", version.isCandidate())
        .put("from_cache", version.fromCache());
  }

  private static void check(Shop shop, JsonNode request) {
    Wire.print(Wire.object("checked", shop).put("stream", request.get("name").asText()));
    if (request.has("reject") && shop.limit() == request.get("reject").asLong()) {
      throw new IllegalArgumentException(request.path("reason").asText("the limit is not allowed"));
    }
    if (shop.name().equals("check crashes")) {
      throw new AssertionError("the check crashes");
    }
  }

  private static Map<String, String> labels(JsonNode request) {
    Map<String, String> labels = new HashMap<>();
    for (var label : request.path("labels").properties()) {
      labels.put(label.getKey(), label.getValue().asText());
    }
    return labels;
  }
}
