package keel.client.config;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.net.InetAddress;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import keel.client.errors.KeelException;
import keel.client.internal.live.CacheFile;
import keel.client.internal.live.Json;

/** The name and the labels of this instance, by which a release chooses it. */
record Identity(String name, Map<String, String> labels) {
  private static final Path HOST_NAME_FILE = Path.of("/proc/sys/kernel/hostname");

  static Identity of(ConfigOptions<?> options, Map<String, String> environment) {
    String name = options.instance;
    if (name == null || name.isEmpty()) {
      name = environment.getOrDefault("KEEL_INSTANCE", "");
    }
    return new Identity(
        name.isEmpty() ? findHostName() : name,
        options.labels != null
            ? options.labels
            : parseLabels(environment.getOrDefault("KEEL_LABELS", "")));
  }

  int bucket(String prefix) {
    byte[] hash = CacheFile.newSha256().digest((prefix + '\0' + name).getBytes(UTF_8));
    return (int) Long.remainderUnsigned(ByteBuffer.wrap(hash).getLong(), 100);
  }

  /**
   * Returns whether a target of the release chooses this instance. A malformed release does not.
   */
  boolean isChosen(String prefix, JsonNode release) {
    Map<String, String> own = new HashMap<>(labels);
    own.put("instance", name);
    boolean isChosen = false;
    for (JsonNode target : release.path("targets")) {
      Optional<Map<String, String>> wanted = Json.toLabels(target.path("labels"));
      JsonNode percent = target.path("percent");
      if (wanted.isEmpty() || !(percent.isInt() || Json.isAbsent(percent))) {
        return false;
      }
      isChosen |=
          bucket(prefix) < percent.asInt() && own.entrySet().containsAll(wanted.get().entrySet());
    }
    return isChosen && release.path("targets").isArray();
  }

  private static Map<String, String> parseLabels(String text) {
    Map<String, String> labels = new HashMap<>();
    for (String item : text.split(",")) {
      String[] parts = item.split("=", 2);
      if (parts.length == 2 && !parts[0].isBlank()) {
        labels.put(parts[0].strip(), parts[1].strip());
      } else if (!item.isBlank()) {
        throw new KeelException.InvalidArgument(
            "invalid label \""
                + item
                + "\" in KEEL_LABELS: want NAME=VALUE, as in zone=a,tier=web");
      }
    }
    return labels;
  }

  // Java's own method asks the DNS for the name's address, which may be slow or fail.
  private static String findHostName() {
    try {
      return Files.isReadable(HOST_NAME_FILE)
          ? Files.readAllLines(HOST_NAME_FILE).get(0)
          : InetAddress.getLocalHost().getHostName();
    } catch (IOException e) {
      throw new KeelException.InvalidArgument("cannot find the host's name: set KEEL_INSTANCE", e);
    }
  }
}
