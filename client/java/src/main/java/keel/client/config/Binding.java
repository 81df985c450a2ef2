package keel.client.config;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.MapperFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.cfg.CoercionAction;
import com.fasterxml.jackson.databind.cfg.CoercionInputShape;
import com.fasterxml.jackson.databind.exc.InvalidDefinitionException;
import com.fasterxml.jackson.databind.exc.ValueInstantiationException;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.type.LogicalType;
import com.fasterxml.jackson.datatype.jdk8.Jdk8Module;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import com.google.protobuf.ByteString;
import java.io.IOException;
import java.io.StringWriter;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import keel.client.internal.live.Json;

/**
 * Turns keys into an object. Keys have no types, so it walks the program's type, writes each value
 * as the JSON that the property expects, and lets Jackson read that. Its errors name the key, but
 * never the value.
 */
final class Binding {
  private static final ObjectMapper MAPPER =
      JsonMapper.builder()
          .addModule(new JavaTimeModule())
          .addModule(new Jdk8Module())
          .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
          .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
          .disable(MapperFeature.ALLOW_COERCION_OF_SCALARS)
          .enable(DeserializationFeature.FAIL_ON_NUMBERS_FOR_ENUMS)
          .withCoercionConfig(
              LogicalType.Textual,
              text ->
                  text.setCoercion(CoercionInputShape.Integer, CoercionAction.Fail)
                      .setCoercion(CoercionInputShape.Float, CoercionAction.Fail)
                      .setCoercion(CoercionInputShape.Boolean, CoercionAction.Fail))
          .build();

  private Binding() {}

  /** One level of the names. The value is null if it has only keys below it. */
  private static final class Node {
    final Map<String, Node> children = new TreeMap<>();
    ByteString value;
    Slot slot;
  }

  /** A property, or an element of a list or map. Only an optional one takes JSON's null. */
  private record Slot(JavaType type, boolean isOptional) {
    static Slot of(JavaType type) {
      return type.hasRawClass(Optional.class)
          ? new Slot(type.containedTypeOrUnknown(0), true)
          : new Slot(type, isUntyped(type));
    }

    static Slot ofElement(JavaType container) {
      return of(isUntyped(container) ? container : container.getContentType());
    }
  }

  /** Throws an IllegalArgumentException with the reason if the keys do not fit. */
  static <T> T bind(String prefix, RawConfig raw, Class<T> type) {
    if (type == RawConfig.class) {
      return type.cast(raw);
    }
    var root = new Node();
    raw.entries.forEach(
        (name, value) -> {
          Node node = root;
          for (String part : name.toStringUtf8().split("/", -1)) {
            node = node.children.computeIfAbsent(part, unused -> new Node());
          }
          node.value = value;
        });
    var text = new StringWriter();
    try {
      try (JsonGenerator json = MAPPER.createGenerator(text)) {
        writeObject(json, root, MAPPER.constructType(type), prefix);
      }
      return MAPPER.readValue(text.toString(), type);
    } catch (JsonMappingException e) {
      throw new IllegalArgumentException(explain(e, root, prefix, type));
    } catch (IOException e) {
      throw new IllegalArgumentException("a value is too large or too deep for " + type.getName());
    }
  }

  private static void writeObject(JsonGenerator json, Node node, JavaType type, String path)
      throws IOException {
    Map<String, Slot> properties = findProperties(type);
    Slot others = isUntyped(type) || type.isMapLikeType() ? Slot.ofElement(type) : null;
    json.writeStartObject();
    for (var entry : node.children.entrySet()) {
      Node child = entry.getValue();
      child.slot = properties.getOrDefault(entry.getKey(), others);
      if (child.slot != null) {
        json.writeFieldName(entry.getKey());
        write(json, child, path + entry.getKey());
      }
    }
    json.writeEndObject();
  }

  private static void write(JsonGenerator json, Node node, String name) throws IOException {
    JavaType type = node.slot.type();
    if (node.value != null && !node.children.isEmpty()) {
      throw new IllegalArgumentException("the key \"" + name + "\" has a value and keys below it");
    } else if (node.value != null) {
      writeValue(json, node.value, node.slot, name);
    } else if (isUntyped(type) || type.isMapLikeType() || !findProperties(type).isEmpty()) {
      writeObject(json, node, type, name + "/");
    } else {
      throw new IllegalArgumentException(
          "the key \"%s\" must be one value of the type %s, but has only keys below it"
              .formatted(name, nameOf(type)));
    }
  }

  private static void writeValue(JsonGenerator json, ByteString value, Slot slot, String name)
      throws IOException {
    JavaType type = slot.type();
    if (type.hasRawClass(byte[].class)) {
      json.writeBinary(value.toByteArray());
      return;
    }
    if (!value.isValidUtf8()) {
      throw new IllegalArgumentException("the value of the key \"" + name + "\" is not UTF-8");
    }
    boolean isText =
        type.isTypeOrSubTypeOf(CharSequence.class)
            || type.hasRawClass(char.class)
            || type.hasRawClass(Character.class);
    JsonNode parsed = isText ? null : Json.parse(value.toByteArray());
    boolean isNumeric = type.isPrimitive() || type.isTypeOrSubTypeOf(Number.class);
    if (!isText) {
      // Jackson would take "NaN", and would turn null into 0 and an empty text into null.
      boolean isNoNumber = isNumeric && (parsed.isMissingNode() || parsed.isTextual());
      boolean isEmpty = value.isEmpty() && !isUntyped(type);
      if (isNoNumber || isEmpty || hasMisplacedNull(parsed, slot)) {
        throw new IllegalArgumentException(describeMisfit(name, type));
      }
    }
    if (isText || parsed.isMissingNode()) {
      json.writeString(value.toStringUtf8());
    } else {
      json.writeRawValue(value.toStringUtf8());
    }
  }

  private static boolean hasMisplacedNull(JsonNode json, Slot slot) {
    if (json.isNull()) {
      return !slot.isOptional();
    }
    if (slot.type().isContainerType()) {
      for (JsonNode element : json) {
        if (hasMisplacedNull(element, Slot.ofElement(slot.type()))) {
          return true;
        }
      }
      return false;
    }
    return json.isObject()
        && findProperties(slot.type()).entrySet().stream()
            .anyMatch(
                each ->
                    json.has(each.getKey())
                        && hasMisplacedNull(json.get(each.getKey()), each.getValue()));
  }

  /** Returns the properties of a record or bean, and nothing for other types. */
  private static Map<String, Slot> findProperties(JavaType type) {
    Map<String, Slot> properties = new HashMap<>();
    boolean isBean =
        !type.isContainerType()
            && !type.isPrimitive()
            && !type.isEnumType()
            && !isUntyped(type)
            && !type.getRawClass().getName().startsWith("java.");
    if (isBean) {
      var config = MAPPER.getDeserializationConfig();
      for (var property : config.introspect(type).findProperties()) {
        var member = property.getPrimaryMember();
        var annotations = config.getAnnotationIntrospector();
        Slot slot = Slot.of(property.getPrimaryType());
        properties.put(property.getName(), slot);
        var aliases = member == null ? null : annotations.findPropertyAliases(member);
        if (aliases != null) {
          aliases.forEach(alias -> properties.put(alias.getSimpleName(), slot));
        }
      }
    }
    return properties;
  }

  private static boolean isUntyped(JavaType type) {
    return type.isJavaLangObject() || type.isTypeOrSubTypeOf(JsonNode.class);
  }

  // Jackson's messages quote the value, and its path may continue inside the value.
  private static String explain(
      JsonMappingException error, Node root, String prefix, Class<?> type) {
    if (error instanceof InvalidDefinitionException invalid && invalid.getType() != null) {
      return "cannot create a %s: use a record, or a bean with a constructor without arguments"
          .formatted(invalid.getType().getRawClass().getName());
    }
    Node node = root;
    String name = prefix;
    for (JsonMappingException.Reference step : error.getPath()) {
      if (step.getFieldName() == null || (node != root && node.children.isEmpty())) {
        break;
      }
      name += (node == root ? "" : "/") + step.getFieldName();
      node = node.children.get(step.getFieldName());
      if (node == null) {
        return "the key \"" + name + "\" is missing";
      }
    }
    // The constructor of a record may have checks of its own.
    if (error instanceof ValueInstantiationException failure
        && failure.getType().isRecordType()
        && failure.getCause() != null) {
      return (node == root ? "" : name + ": ") + Judge.toReason(failure.getCause());
    }
    return node.slot == null
        ? "the keys do not fit the type " + type.getSimpleName()
        : describeMisfit(name, node.slot.type());
  }

  private static String describeMisfit(String name, JavaType type) {
    return "the value of the key \"%s\" does not fit the type %s".formatted(name, nameOf(type));
  }

  private static String nameOf(JavaType type) {
    return type.toCanonical().replaceAll("\\w+[.$]", "");
  }
}
