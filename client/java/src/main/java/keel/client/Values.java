package keel.client;

import com.google.protobuf.ByteString;
import com.google.protobuf.MessageLite;
import java.io.IOException;
import java.math.BigInteger;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;
import java.util.regex.Pattern;

/** Encodes and decodes values by the rules that {@link Codec} describes. */
final class Values {
  // Numbers from a placeholder have leading zeros, which JSON would refuse.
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

  /** A null codec selects JSON. */
  Values(Codec codec) {
    this.codec = codec;
  }

  ByteString encode(Object value) {
    Objects.requireNonNull(value, "the value is null: use delete to remove a key");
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
      throw new KeelException.InvalidArgument(
          "cannot encode a " + value.getClass().getName() + ": " + e.getMessage(), e);
    }
  }

  @SuppressWarnings("unchecked") // Class.cast would refuse the classes of primitives.
  <T> T decode(ByteString key, ByteString value, Class<T> type) {
    try {
      return (T) decode(value, type);
    } catch (IOException | NumberFormatException | ReflectiveOperationException e) {
      throw new KeelException.InvalidArgument(
          "cannot read the value of the key \"%s\" as %s: %s"
              .formatted(key.toStringUtf8(), type.getSimpleName(), e.getMessage()),
          e);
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
}
