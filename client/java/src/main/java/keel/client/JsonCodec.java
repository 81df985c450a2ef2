package keel.client;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonInclude.Include;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.AnnotationIntrospector;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.MapperFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationConfig;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.cfg.CoercionAction;
import com.fasterxml.jackson.databind.cfg.CoercionInputShape;
import com.fasterxml.jackson.databind.introspect.Annotated;
import com.fasterxml.jackson.databind.introspect.AnnotationIntrospectorPair;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.ser.BeanSerializerModifier;
import com.fasterxml.jackson.databind.ser.std.StdDelegatingSerializer;
import com.fasterxml.jackson.databind.type.LogicalType;
import com.fasterxml.jackson.databind.util.StdConverter;
import com.fasterxml.jackson.datatype.jdk8.Jdk8Module;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.temporal.ChronoField;
import java.time.temporal.Temporal;
import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;

/** Stores objects as JSON. A program that stores none never loads this class, or Jackson. */
record JsonCodec(ObjectMapper mapper, boolean readsBack) implements Codec {
  // Like libkeel, it sorts the fields and ignores unknown ones, which a newer program may write.
  static final Codec DEFAULT =
      new JsonCodec(
          JsonMapper.builder()
              .addModule(new JavaTimeModule())
              .addModule(new Jdk8Module())
              .addModule(
                  new SimpleModule("keel")
                      .addSerializer(Duration.class, new DurationWriter())
                      .addDeserializer(Duration.class, new DurationReader())
                      .addAbstractTypeMapping(Set.class, LinkedHashSet.class)
                      .setSerializerModifier(new TimeCutter()))
              .withConfigOverride(
                  BigDecimal.class,
                  type -> type.setFormat(JsonFormat.Value.forShape(JsonFormat.Shape.STRING)))
              .enable(MapperFeature.SORT_PROPERTIES_ALPHABETICALLY)
              .disable(MapperFeature.SORT_CREATOR_PROPERTIES_FIRST)
              .enable(SerializationFeature.ORDER_MAP_ENTRIES_BY_KEYS)
              .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
              .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
              .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
              // Otherwise Jackson drops offsets and fractions, and reads "" as 0 and 2 as true.
              .disable(DeserializationFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE)
              .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
              .enable(DeserializationFeature.FAIL_ON_NUMBERS_FOR_ENUMS)
              .defaultLeniency(false)
              .withCoercionConfigDefaults(
                  all -> all.setCoercion(CoercionInputShape.EmptyString, CoercionAction.Fail))
              .withCoercionConfig(
                  LogicalType.Boolean,
                  type -> type.setCoercion(CoercionInputShape.Integer, CoercionAction.Fail))
              .build(),
          true);

  /** Cuts a time to microseconds, which all languages can hold. Other values stay as they are. */
  static Object cutTime(Object value) {
    return value instanceof Temporal time && time.isSupported(ChronoField.NANO_OF_SECOND)
        ? time.with(ChronoField.MICRO_OF_SECOND, time.get(ChronoField.MICRO_OF_SECOND))
        : value;
  }

  /** Returns a copy that leaves out no zero, default or empty value, and no entry of a map. */
  @SuppressWarnings("serial")
  JsonCodec withEmptyValues() {
    // The method copy would refuse a subclass.
    ObjectMapper copy = new ObjectMapper(mapper) {};
    SerializationConfig config = copy.getSerializationConfig();
    var annotations =
        new AnnotationIntrospectorPair(
            config.getAnnotationIntrospector(), AnnotationIntrospector.nopInstance()) {
          @Override
          public JsonInclude.Value findPropertyInclusion(Annotated annotated) {
            return includeEmpty(super.findPropertyInclusion(annotated));
          }
        };
    copy.setConfig(config.with(annotations));
    copy.setDefaultPropertyInclusion(includeEmpty(config.getDefaultPropertyInclusion()));
    return new JsonCodec(copy, readsBack);
  }

  private static JsonInclude.Value includeEmpty(JsonInclude.Value rule) {
    Include fields = rule.getValueInclusion();
    boolean omitsEmpty = fields == Include.NON_EMPTY || fields == Include.NON_DEFAULT;
    return rule.withValueInclusion(omitsEmpty ? Include.NON_ABSENT : fields)
        .withContentInclusion(Include.ALWAYS);
  }

  @Override
  public byte[] encode(Object value) throws IOException {
    // Jackson's own writer of bytes would escape emoji, unlike the other clients.
    String text = mapper.writeValueAsString(value);
    if (text.equals("null")) {
      throw new IOException("the value is null: use delete to remove a key");
    }
    // Only a JSON document keeps the quotes of a string, because "1" and 1 differ in it.
    if (text.startsWith("\"") && !(value instanceof JsonNode)) {
      text = mapper.readValue(text, String.class);
    }
    byte[] bytes = Key.bytesOf(text).toByteArray();
    if (readsBack) {
      check(value, bytes);
    }
    return bytes;
  }

  /** Unlike {@link #encode}, it keeps the quotes of a string, and collects the references. */
  String toJson(Object value, Reference.Fields references) throws IOException {
    String text =
        mapper.writer().withAttribute(Reference.Fields.class, references).writeValueAsString(value);
    byte[] bytes = Key.bytesOf(text).toByteArray();
    if (readsBack) {
      check(value, bytes);
    }
    return text;
  }

  private void check(Object value, byte[] bytes) throws IOException {
    try {
      if (value instanceof Map || value instanceof Collection) {
        RoundTrip.checkItems(value, mapper);
      } else {
        RoundTrip.check(value, decode(bytes, RoundTrip.classOf(value)));
      }
    } catch (IOException | NumberFormatException e) {
      throw new IOException(
          e.getMessage() + "; change the type so that it reads back, or give the client a Codec",
          e);
    }
  }

  @Override
  public <T> T decode(byte[] bytes, Class<T> type) throws IOException {
    T value;
    try {
      // As JSON, the character 5 would be a code.
      value =
          type == Character.class || type == char.class
              ? decodeText(bytes, type)
              : mapper.readValue(bytes, type);
    } catch (IOException asJson) {
      if (type == Object.class
          || JsonNode.class.isAssignableFrom(type)
          || (bytes.length > 0 && (bytes[0] == '{' || bytes[0] == '['))) {
        throw asJson;
      }
      value = decodeText(bytes, type);
    }
    if (value == null) {
      throw new IOException("it is null");
    }
    return value;
  }

  private <T> T decodeText(byte[] bytes, Class<T> type) throws IOException {
    String text = StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString();
    return mapper.readValue(mapper.writeValueAsString(text), type);
  }

  /** Wraps Jackson's writers of times, so that they still follow a field's annotations. */
  @SuppressWarnings("serial")
  private static final class TimeCutter extends BeanSerializerModifier {
    @Override
    public JsonSerializer<?> modifySerializer(
        SerializationConfig config, BeanDescription description, JsonSerializer<?> writer) {
      var cut =
          new StdConverter<Object, Object>() {
            @Override
            public Object convert(Object time) {
              return cutTime(time);
            }
          };
      return description.getType().isTypeOrSubTypeOf(Temporal.class)
          ? new StdDelegatingSerializer(cut, description.getType(), writer)
          : writer;
    }
  }

  /** Writes nanoseconds, as Go does. Jackson's own unit is the second. */
  private static final class DurationWriter extends JsonSerializer<Duration> {
    @Override
    public void serialize(Duration value, JsonGenerator out, SerializerProvider provider)
        throws IOException {
      out.writeNumber(value.toNanos());
    }
  }

  private static final class DurationReader extends JsonDeserializer<Duration> {
    @Override
    public Duration deserialize(JsonParser in, DeserializationContext context) throws IOException {
      if (!in.hasToken(JsonToken.VALUE_NUMBER_INT)) {
        return context.reportInputMismatch(this, "want a duration in whole nanoseconds");
      }
      return Duration.ofNanos(in.getLongValue());
    }
  }
}
