package keel.client.internal.live;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.MissingNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/** Reads and writes the JSON of releases, reports and registrations. */
public final class Json {
  private static final ObjectMapper MAPPER =
      new ObjectMapper().enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS);

  private Json() {}

  /** Returns a missing node if the bytes are not JSON. */
  public static JsonNode parse(byte[] bytes) {
    try {
      return MAPPER.readTree(bytes);
    } catch (IOException e) {
      return MissingNode.getInstance();
    }
  }

  /** Returns an empty object. */
  public static ObjectNode newObject() {
    return MAPPER.createObjectNode();
  }

  /** Returns whether a field is missing or null. */
  public static boolean isAbsent(JsonNode field) {
    return field.isMissingNode() || field.isNull();
  }

  /** Returns the labels as an object with sorted names. */
  public static ObjectNode fromLabels(Map<String, String> labels) {
    ObjectNode object = newObject();
    new TreeMap<>(labels).forEach(object::put);
    return object;
  }

  /** Returns nothing unless the field is absent or an object of strings. */
  public static Optional<Map<String, String>> toLabels(JsonNode field) {
    Map<String, String> labels = new TreeMap<>();
    field.fieldNames().forEachRemaining(name -> labels.put(name, field.get(name).textValue()));
    boolean isValid = (isAbsent(field) || field.isObject()) && !labels.containsValue(null);
    return isValid ? Optional.of(labels) : Optional.empty();
  }
}
