package keel.client;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;

/**
 * Turns an application's own objects into bytes and back. The default is JSON, by Jackson. It
 * refuses an object that would read back changed, apart from its {@code transient} fields. It cuts
 * times to microseconds.
 *
 * <p>These types do not reach a codec, because all of Keel's clients store them alike:
 *
 * <ul>
 *   <li>text, as UTF-8
 *   <li>integers, as decimal text, which counters can change
 *   <li>{@code byte[]}, as it is
 *   <li>Protobuf messages, in their binary format
 * </ul>
 *
 * <p>The rows of tables and the bodies of tasks are always JSON. They use the mapper of {@link
 * #json}, and the default with any other codec.
 *
 * <p>A codec must be thread-safe.
 */
public interface Codec {
  /** Returns the bytes that stand for the value. */
  byte[] encode(Object value) throws IOException;

  /** Returns the value for which the bytes stand. */
  <T> T decode(byte[] bytes, Class<T> type) throws IOException;

  /** Returns a codec that stores JSON with this mapper, and does not read it back. */
  static Codec json(ObjectMapper mapper) {
    return new JsonCodec(mapper, false);
  }
}
