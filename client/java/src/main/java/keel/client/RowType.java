package keel.client;

import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.BeanProperty;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.deser.BeanDeserializerBase;
import com.fasterxml.jackson.databind.deser.DefaultDeserializationContext;
import com.fasterxml.jackson.databind.deser.SettableBeanProperty;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.ser.BeanPropertyWriter;
import com.fasterxml.jackson.databind.ser.std.BeanSerializerBase;
import com.fasterxml.jackson.databind.type.TypeFactory;
import com.fasterxml.jackson.databind.util.TokenBuffer;
import com.google.protobuf.ByteString;
import java.io.IOException;
import java.math.BigDecimal;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.stream.IntStream;
import keel.client.errors.KeelException;

/**
 * The fields of a table's type, as a client's mapper sees them. It checks nothing for a type whose
 * fields are not fixed, such as a map, JSON, or a class with subtypes. It is thread-safe.
 */
final class RowType {
  /** Encodes zeros and empty values too, which the application's mapper may leave out. */
  final Values complete;

  private final Class<?> type;
  private final ObjectMapper mapper;
  private final JsonNode defaults;
  // This is empty if the fields are not fixed.
  private final Map<String, BeanPropertyWriter> writers = new TreeMap<>();
  private final Map<String, SettableBeanProperty> readers = new HashMap<>();

  RowType(Class<?> type, JsonCodec codec) {
    this.type = type;
    this.mapper = codec.mapper();
    this.complete = new Values(codec.withEmptyValues());
    this.defaults = readDefaults();
    try {
      findFields(mapper.constructType(type));
    } catch (JsonMappingException e) {
      throw new KeelException.InvalidArgument(
          "cannot use " + type.getName() + " for rows: " + e.getMessage(), e);
    }
  }

  void checkName(String field) {
    if (!writers.isEmpty() && !writers.containsKey(field)) {
      throw new KeelException.InvalidArgument(
          "%s has no field \"%s\": want one of %s"
              .formatted(type.getSimpleName(), field, writers.keySet()));
    }
  }

  /** Checks the value of a field, in which null stands for a missing field. */
  void check(String field, Object value, Object owner) {
    checkName(field);
    if (value == null || writers.isEmpty() || !readers.containsKey(field)) {
      return;
    }
    try {
      JsonNode given = mapper.readTree(complete.toJson(Map.of(field, value), owner).text());
      if (!hasSameKinds(given.get(field), convert(field, given.get(field)))) {
        throw new IOException("the row would hold another kind of JSON value");
      }
    } catch (IOException e) {
      throw misfitError(field, "this " + value.getClass().getSimpleName(), e);
    }
  }

  /** Checks a field of an index, and a value that a query compares it with. */
  void checkIndexed(String field, Object value, Object owner) {
    Object held = value instanceof Optional<?> optional ? optional.orElse(null) : value;
    if (held instanceof BigDecimal || heldTypeOf(field) == BigDecimal.class) {
      throw new KeelException.InvalidArgument(
          "cannot index or query the field "
              + field
              + " as a BigDecimal, which is stored as a string: \"9.5\" differs from \"9.50\" and"
              + " sorts after \"100\"; store an integer, such as cents");
    }
    check(field, value, owner);
  }

  /** Returns the integer that a row without this field is read as, or else 0. */
  long defaultOf(String field) {
    return defaults.path(field).longValue();
  }

  /** Checks a value that an update stores. */
  void checkStored(String field, Object value, Object owner) {
    check(field, value, owner);
    if (value == null && writers.containsKey(field) && writers.get(field).getType().isPrimitive()) {
      throw misfitError(field, "null", null);
    }
  }

  /** Decodes a row, and puts the references into their fields, which must be able to hold them. */
  Object decode(ByteString json, Map<String, Reference> pendingFields) throws IOException {
    if (pendingFields.isEmpty()) {
      return mapper.readValue(json.toByteArray(), type);
    }
    var row = (ObjectNode) mapper.readTree(json.toByteArray());
    for (String field : pendingFields.keySet()) {
      if (!heldTypeOf(field).isAssignableFrom(Reference.class)) {
        throw new IOException(
            "the field " + field + " has no number before the commit: give it the type Reference");
      }
      row.putPOJO(field, pendingFields.get(field));
    }
    return mapper.treeToValue(row, type);
  }

  /** Returns the class of a field or of its Optional's content, and Object for an unknown field. */
  private Class<?> heldTypeOf(String name) {
    BeanProperty field = readers.containsKey(name) ? readers.get(name) : writers.get(name);
    JavaType declared = field == null ? TypeFactory.unknownType() : field.getType();
    return (declared.isReferenceType() ? declared.getReferencedType() : declared).getRawClass();
  }

  private JsonNode readDefaults() {
    try {
      return mapper.readTree(complete.toJson(mapper.readValue("{}", type), null).text());
    } catch (IOException | KeelException e) {
      return mapper.createObjectNode(); // The type requires some fields.
    }
  }

  private void findFields(JavaType row) throws JsonMappingException {
    if (newContext(null).findContextualValueDeserializer(row, null)
        instanceof BeanDeserializerBase bean) {
      bean.properties().forEachRemaining(field -> readers.put(field.getName(), field));
    }
    SerializerProvider provider = mapper.getSerializerProviderInstance();
    BeanDescription description = mapper.getSerializationConfig().introspect(row);
    if (provider.findValueSerializer(row) instanceof BeanSerializerBase bean
        && provider.findTypeSerializer(row) == null
        && description.findAnyGetter() == null) {
      bean.properties()
          .forEachRemaining(field -> writers.put(field.getName(), (BeanPropertyWriter) field));
    }
    if (writers.values().stream().anyMatch(BeanPropertyWriter::isUnwrapping)) {
      writers.clear();
    }
  }

  /** Reads a value into the field and writes it again, which shows if Jackson has coerced it. */
  private JsonNode convert(String field, JsonNode json) throws IOException {
    JsonParser in = mapper.treeAsTokens(json);
    in.nextToken();
    Object value = readers.get(field).deserialize(in, newContext(in));
    if (value == null) {
      return json;
    }
    BeanPropertyWriter writer = writers.get(field);
    SerializerProvider provider = mapper.getSerializerProviderInstance();
    JsonSerializer<Object> serializer =
        writer.hasSerializer()
            ? writer.getSerializer()
            : provider.findPrimaryPropertySerializer(value.getClass(), writer);
    var out = new TokenBuffer(mapper, false);
    serializer.serialize(value, out, provider);
    return mapper.readTree(out.asParser());
  }

  // Jackson converts only among text, numbers and booleans.
  private static boolean hasSameKinds(JsonNode given, JsonNode stored) {
    if (given.isObject()) {
      return given.properties().stream()
          .allMatch(field -> hasSameKinds(field.getValue(), stored.path(field.getKey())));
    }
    if (given.isArray()) {
      return IntStream.range(0, given.size())
          .allMatch(i -> hasSameKinds(given.get(i), stored.path(i)));
    }
    return given.isNull()
        || stored.isMissingNode()
        || (given.isNumber() == stored.isNumber() && given.isBoolean() == stored.isBoolean());
  }

  private DefaultDeserializationContext newContext(JsonParser in) {
    return ((DefaultDeserializationContext) mapper.getDeserializationContext())
        .createInstance(mapper.getDeserializationConfig(), in, mapper.getInjectableValues());
  }

  private KeelException misfitError(String field, String value, IOException cause) {
    return new KeelException.InvalidArgument(
        "%s does not fit the field \"%s\" of %s: want %s"
            .formatted(
                value, field, type.getSimpleName(), writers.get(field).getType().toCanonical()),
        cause);
  }
}
