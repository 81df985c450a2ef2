package keel.client;

import com.google.protobuf.ByteString;
import com.google.protobuf.MessageLite;
import java.io.IOException;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.regex.Pattern;
import keel.client.errors.KeelException;

/** Encodes and decodes values by the rules that {@link Codec} describes. */
final class Values {
  // Padded numbers have leading zeros, which JSON would refuse.
  private static final Pattern INTEGER = Pattern.compile("-?[0-9]+");
  private static final Map<Class<?>, Function<String, Object>> INTEGER_PARSERS =
      Map.of(
          Long.class, Long::valueOf,
          long.class, Long::valueOf,
          Integer.class, Integer::valueOf,
          int.class, Integer::valueOf,
          Short.class, Short::valueOf,
          short.class, Short::valueOf,
          Byte.class, Byte::valueOf,
          byte.class, Byte::valueOf,
          BigInteger.class, BigInteger::new);

  private final Codec codec;
  private final Map<Class<?>, RowType> rowTypes = new ConcurrentHashMap<>();

  /** A JSON text, and its fields that the cluster sets to the numbers of new rows. */
  record Json(String text, List<keel.client.internal.api.Reference> references) {}

  /** A null codec selects JSON. */
  Values(Codec codec) {
    this.codec = codec;
  }

  ByteString encode(Object value) {
    Objects.requireNonNull(value, "the value is null: use delete to remove a key");
    if (value instanceof Optional<?> optional) {
      return encode(optional.orElseThrow(Values::emptyOptionalError));
    }
    if (value instanceof CharSequence text) {
      return Key.bytesOf(text);
    }
    if (value instanceof byte[] bytes) {
      return ByteString.copyFrom(bytes);
    }
    if (value instanceof PendingNumber || INTEGER_PARSERS.containsKey(value.getClass())) {
      return ByteString.copyFromUtf8(value.toString());
    }
    if (value instanceof MessageLite message) {
      return message.toByteString();
    }
    try {
      return ByteString.copyFrom(codec().encode(value));
    } catch (IOException e) {
      throw encodeError(value, e);
    }
  }

  /**
   * Encodes a row, a task or a part of them. It accepts the pending references of the owner, which
   * is the run of a transaction, or null.
   */
  Json toJson(Object value, Object owner) {
    Objects.requireNonNull(value, "the value is null");
    var fields = new Reference.Fields(owner, new ArrayList<>());
    try {
      return new Json(jsonCodec().toJson(value, fields), fields.found());
    } catch (IOException e) {
      throw encodeError(value, e);
    }
  }

  RowType rowType(Class<?> type) {
    return rowTypes.computeIfAbsent(type, unused -> new RowType(type, jsonCodec()));
  }

  <T> T fromJson(ByteString key, ByteString json, Class<T> type) {
    try {
      return jsonCodec().mapper().readValue(json.toByteArray(), type);
    } catch (IOException e) {
      throw decodeError(key, type, e);
    }
  }

  @SuppressWarnings("unchecked") // Class.cast would refuse the classes of primitives.
  <T> T decode(ByteString key, ByteString value, Class<T> type) {
    try {
      return (T) decode(value, type);
    } catch (IOException | NumberFormatException | ReflectiveOperationException e) {
      throw decodeError(key, type, e);
    }
  }

  private Object decode(ByteString value, Class<?> type)
      throws IOException, ReflectiveOperationException {
    if (type == String.class) {
      if (!value.isValidUtf8()) {
        throw new IOException("it is not UTF-8; read it as byte[]");
      }
      return value.toStringUtf8();
    }
    if (type == byte[].class) {
      return value.toByteArray();
    }
    if (INTEGER_PARSERS.containsKey(type)) {
      String text = value.toStringUtf8();
      if (!INTEGER.matcher(text).matches()) {
        throw new IOException("it is not a decimal integer");
      }
      return INTEGER_PARSERS.get(type).apply(text);
    }
    if (MessageLite.class.isAssignableFrom(type)) {
      var empty = (MessageLite) type.getMethod("getDefaultInstance").invoke(null);
      return empty.getParserForType().parseFrom(value);
    }
    return codec().decode(value.toByteArray(), type);
  }

  private Codec codec() {
    return codec != null ? codec : JsonCodec.DEFAULT;
  }

  private JsonCodec jsonCodec() {
    return (JsonCodec) (codec instanceof JsonCodec ? codec : JsonCodec.DEFAULT);
  }

  private static KeelException emptyOptionalError() {
    return new KeelException.InvalidArgument("the Optional is empty: use delete to remove a key");
  }

  private static KeelException encodeError(Object value, IOException error) {
    return new KeelException.InvalidArgument(
        "cannot encode a " + value.getClass().getName() + ": " + error.getMessage(), error);
  }

  private static KeelException decodeError(ByteString key, Class<?> type, Exception error) {
    return new KeelException.InvalidArgument(
        "cannot read the value of the key \"%s\" as %s: %s"
            .formatted(key.toStringUtf8(), type.getSimpleName(), error.getMessage()),
        error);
  }
}
