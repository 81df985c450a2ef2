package keel.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import java.io.IOException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import keel.client.Key;
import keel.client.config.RawConfig;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;

/**
 * Turns the keys of a version into properties. Each layer overrides the ones before it: first the
 * documents, then the plain keys, and then the same two for each active profile.
 */
final class Layers {
  private static final JsonFactory JSON = new JsonFactory();
  private static final Pattern DOCUMENT =
      Pattern.compile("application(-[^/]+)?\\.(yaml|yml|properties)");
  // Spring has chosen its profiles and imports before it reads the keys.
  private static final Pattern TOO_LATE = Pattern.compile("spring\\.(config|profiles)([.\\[].*)?");
  private static final Pattern INDEX = Pattern.compile("\\[\\d+].*");
  private static final Pattern PLAIN_NAME = Pattern.compile("[\\w.-]+");

  private final RawConfig raw;
  private final List<String> profiles;
  private final Map<String, Object> values = new LinkedHashMap<>();
  private final Map<ConfigurationPropertyName, String> json = new HashMap<>();

  private Layers(RawConfig raw, List<String> profiles) {
    this.raw = raw;
    this.profiles = profiles;
  }

  /** Throws an IllegalArgumentException if a document is malformed. */
  static PropertySet merge(RawConfig raw, List<String> profiles) {
    var layers = new Layers(raw, profiles);
    layers.addDocuments("application");
    layers.addKeys("");
    for (String profile : profiles) {
      layers.addDocuments("application-" + profile);
      layers.addDocuments("profiles/" + profile + "/application");
      layers.addKeys("profiles/" + profile + "/");
    }
    return new PropertySet(layers.values, layers.json);
  }

  /** Returns the properties of a JSON list or object, or null if the text is something else. */
  static Map<String, Object> spread(String name, String text) {
    if (!text.stripLeading().startsWith("[") && !text.stripLeading().startsWith("{")) {
      return null;
    }
    try (JsonParser parser = JSON.createParser(text)) {
      Map<String, Object> properties = new LinkedHashMap<>();
      parser.nextToken();
      spread(parser, name, properties);
      return parser.nextToken() == null ? properties : null;
    } catch (IOException e) {
      return null;
    }
  }

  private static void spread(JsonParser parser, String name, Map<String, Object> properties)
      throws IOException {
    if (parser.currentToken() == JsonToken.START_OBJECT) {
      while (parser.nextToken() != JsonToken.END_OBJECT) {
        String field = parser.currentName();
        parser.nextToken();
        // Spring drops other characters from the key of a map, unless it is in brackets.
        String suffix = PLAIN_NAME.matcher(field).matches() ? "." + field : "[" + field + "]";
        spread(parser, name + suffix, properties);
      }
    } else if (parser.currentToken() == JsonToken.START_ARRAY) {
      int count = 0;
      while (parser.nextToken() != JsonToken.END_ARRAY) {
        spread(parser, name + "[" + count++ + "]", properties);
      }
      if (count == 0) {
        properties.put(name, "");
      }
    } else {
      properties.put(name, parser.currentToken() == JsonToken.VALUE_NULL ? "" : parser.getText());
    }
  }

  private void addDocuments(String stem) {
    for (String name : List.of(stem + ".yaml", stem + ".yml", stem + ".properties")) {
      raw.text(name).ifPresent(text -> Documents.read(name, text, profiles).forEach(this::add));
    }
  }

  private void addKeys(String folder) {
    Map<String, Object> layer = new LinkedHashMap<>();
    Map<ConfigurationPropertyName, String> texts = new HashMap<>();
    for (Key key : raw.names()) {
      String path = key.toString();
      String rest = path.startsWith(folder) ? path.substring(folder.length()) : "";
      if (rest.isEmpty() || rest.startsWith("profiles/") || DOCUMENT.matcher(rest).matches()) {
        continue;
      }
      String name = rest.replace('/', '.');
      byte[] bytes = raw.bytes(key).orElseThrow();
      String text = new String(bytes, UTF_8);
      Map<String, Object> parts = spread(name, text);
      if (parts != null) {
        layer.putAll(parts);
        texts.put(PropertySet.relax(name), text);
      } else {
        layer.put(name, Arrays.equals(bytes, text.getBytes(UTF_8)) ? text : bytes);
      }
    }
    add(layer);
    json.putAll(texts);
  }

  /** As between Spring's own files, a list is replaced as a whole, and maps are merged. */
  private void add(Map<String, Object> layer) {
    layer.keySet().removeIf(name -> TOO_LATE.matcher(name).matches());
    Set<ConfigurationPropertyName> replaced = new HashSet<>();
    layer.keySet().forEach(name -> replaced.add(findRoot(name)));
    values.keySet().removeIf(name -> replaced.contains(findRoot(name)));
    json.keySet()
        .removeIf(
            name -> replaced.contains(name) || replaced.stream().anyMatch(name::isAncestorOf));
    values.putAll(layer);
  }

  /** Returns the name of the outermost list that has this property, or else its own name. */
  private static ConfigurationPropertyName findRoot(String name) {
    return PropertySet.relax(INDEX.matcher(name).replaceFirst(""));
  }
}
