import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletionException;
import keel.client.Bounds;
import keel.client.Expiry;
import keel.client.Key;
import keel.client.KeyValue;
import keel.client.Range;
import keel.client.errors.KeelException;

/** Converts between the JSON of the protocol and the types of the library. */
final class Wire {
  static final ObjectMapper JSON = new ObjectMapper();

  private static final Map<Class<?>, String> ERROR_KINDS =
      Map.ofEntries(
          Map.entry(KeelException.Unavailable.class, "unavailable"),
          Map.entry(KeelException.OutcomeUnknown.class, "outcome_unknown"),
          Map.entry(KeelException.InvalidArgument.class, "invalid_argument"),
          Map.entry(KeelException.Denied.class, "denied"),
          Map.entry(KeelException.Tls.class, "tls"),
          Map.entry(KeelException.Compacted.class, "compacted"),
          Map.entry(KeelException.ClusterChanged.class, "cluster_changed"),
          Map.entry(KeelException.OutOfRange.class, "out_of_range"),
          Map.entry(KeelException.AlreadyExists.class, "already_exists"),
          Map.entry(KeelException.LeaseNotFound.class, "lease_not_found"),
          Map.entry(KeelException.NotFound.class, "not_found"),
          Map.entry(KeelException.NotAsExpected.class, "not_as_expected"),
          Map.entry(KeelException.ClaimLost.class, "claim_lost"),
          Map.entry(KeelException.NoSpace.class, "no_space"),
          Map.entry(KeelException.ReadOnly.class, "read_only"),
          Map.entry(KeelException.Fenced.class, "fenced"),
          Map.entry(KeelException.Unsupported.class, "unsupported"),
          Map.entry(KeelException.Conflict.class, "conflict"),
          Map.entry(KeelException.Closed.class, "closed"));

  private Wire() {}

  static ObjectNode object() {
    return JSON.createObjectNode();
  }

  /** Returns an object with one field, whose value may be null. */
  static ObjectNode object(String name, Object value) {
    return object().putPOJO(name, value);
  }

  static byte[] bytes(JsonNode node) {
    return node.isTextual()
        ? node.asText().getBytes(StandardCharsets.UTF_8)
        : HexFormat.of().parseHex(node.get("hex").asText());
  }

  static CharSequence key(JsonNode node) {
    return node.isTextual() ? node.asText() : Key.of(bytes(node));
  }

  static Range range(JsonNode request) {
    Range range =
        request.has("prefix")
            ? Range.prefix(key(request.get("prefix")))
            : Range.key(key(request.get("key")));
    if (request.path("descending").asBoolean()) {
      range = range.descending();
    }
    if (request.path("limit").asLong() != 0) {
      range = range.limit(request.get("limit").asLong());
    }
    if (request.has("after")) {
      range = range.after(key(request.get("after")));
    }
    return request.has("page_size") ? range.pageSize(request.get("page_size").asInt()) : range;
  }

  static Expiry expiry(JsonNode request) {
    return request.has("ttl_ms")
        ? Expiry.after(Duration.ofMillis(request.get("ttl_ms").asLong()))
        : Expiry.withLease(request.path("lease").asLong());
  }

  static Bounds bounds(JsonNode request) {
    return new Bounds(
        request.path("min").asLong(Long.MIN_VALUE), request.path("max").asLong(Long.MAX_VALUE));
  }

  static Object show(byte[] bytes) {
    String text = new String(bytes, StandardCharsets.UTF_8);
    return Arrays.equals(bytes, text.getBytes(StandardCharsets.UTF_8))
        ? text
        : Map.of("hex", HexFormat.of().formatHex(bytes));
  }

  static ObjectNode show(KeyValue entry) {
    return object("key", show(entry.binaryKey().bytes()))
        .putPOJO("value", show(entry.bytes()))
        .put("create_revision", entry.createRevision())
        .put("mod_revision", entry.modRevision())
        .put("version", entry.version())
        .put("lease", entry.lease())
        .put("expires_at_ms", entry.expiresAt().map(Instant::toEpochMilli).orElse(0L));
  }

  static ObjectNode showValue(Optional<KeyValue> entry) {
    return object("value", entry.map(found -> show(found.bytes())).orElse(null));
  }

  static ObjectNode show(Throwable thrown) {
    Throwable error = thrown instanceof CompletionException ? thrown.getCause() : thrown;
    ObjectNode shown = object("error", ERROR_KINDS.getOrDefault(error.getClass(), "other"));
    if (!(error instanceof KeelException known)) {
      return shown.put("message", error.toString());
    }
    return shown
        .put("message", known.getMessage())
        .put("reason", known.reason())
        .put("key", known.key().orElse(""))
        .put("index", known.index().orElse(""));
  }

  static synchronized void print(ObjectNode message) {
    byte[] line = (message + "\n").getBytes(StandardCharsets.UTF_8);
    System.out.write(line, 0, line.length);
    System.out.flush();
  }
}
