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

  /** The address is that of the version if the start has failed at a port in use, or else null. */
  synchronized void add(ConfigVersion<?> version, String reason, String busyAddress) {
    byVersion
        .putObject(version.version())
        .put("reason", reason)
        .put("candidate", version.isCandidate())
        .put("busyAddress", busyAddress);
    save();
  }

  /** Forgets the starts that have found this address in use, and returns whether there were any. */
  synchronized boolean forgetBusyAddress(String address) {
    boolean hasForgotten =
        byVersion
            .properties()
            .removeIf(note -> address.equals(note.getValue().path("busyAddress").textValue()));
    if (hasForgotten) {
      save();
    }
    return hasForgotten;
  }

  synchronized void clear() {
    if (!byVersion.isEmpty()) {
      byVersion.removeAll();
      save();
    }
  }

  private void save() {
    if (byVersion.isEmpty()) {
      file.delete();
    } else {
      file.write(byVersion.toString().getBytes(UTF_8));
    }
  }
}
