package keel.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.file.Path;
import keel.client.config.ConfigVersion;
import keel.client.internal.live.CacheFile;
import keel.client.internal.live.Json;

/**
 * Notes in the cache the versions of an import with which a start has failed, until one succeeds.
 * It is thread-safe.
 */
final class FailedStarts {
  private final CacheFile file;
  private final ObjectNode byVersion = Json.newObject();

  FailedStarts(Path cacheDirectory, String prefix) {
    file = new CacheFile(cacheDirectory, "failure", prefix);
    if (file.read().map(Json::parse).orElse(null) instanceof ObjectNode notes) {
      byVersion.setAll(notes);
    }
  }

  synchronized boolean isEmpty() {
    return byVersion.isEmpty();
  }

  synchronized boolean hasCandidate() {
    return byVersion.findValues("candidate").stream().anyMatch(JsonNode::asBoolean);
  }

  /** Throws an IllegalArgumentException if a start has failed with this version. */
  synchronized void check(String version) {
    if (byVersion.has(version)) {
      throw new IllegalArgumentException(byVersion.get(version).path("reason").asText());
    }
  }

  synchronized void add(ConfigVersion<?> version, String reason) {
    byVersion
        .putObject(version.version())
        .put("reason", reason)
        .put("candidate", version.isCandidate());
    file.write(byVersion.toString().getBytes(UTF_8));
  }

  synchronized void clear() {
    if (!byVersion.isEmpty()) {
      byVersion.removeAll();
      file.delete();
    }
  }
}
