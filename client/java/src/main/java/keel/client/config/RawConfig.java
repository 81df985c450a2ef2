package keel.client.config;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.protobuf.ByteString;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;
import keel.client.Key;
import keel.client.KeyValue;
import keel.client.errors.KeelException;
import keel.client.internal.live.CacheFile;

/**
 * The keys of one version as bytes, with names that lack the prefix. It is immutable. Load a config
 * with this class as its type if you want no object.
 */
public final class RawConfig {
  static final RawConfig EMPTY = new RawConfig(Map.of());

  final SortedMap<ByteString, ByteString> entries =
      new TreeMap<>(ByteString.unsignedLexicographicalComparator());
  private final String version;

  RawConfig(Map<ByteString, ByteString> keys) {
    entries.putAll(keys);
    version = HexFormat.of().formatHex(CacheFile.newSha256().digest(encode()), 0, 6);
  }

  /** Takes the keys under a prefix, except the one that equals it. */
  static RawConfig of(String prefix, Iterable<KeyValue> keys) {
    int prefixBytes = prefix.getBytes(UTF_8).length;
    Map<ByteString, ByteString> entries = new TreeMap<>(EMPTY.entries.comparator());
    for (KeyValue key : keys) {
      ByteString name = ByteString.copyFrom(key.binaryKey().bytes()).substring(prefixBytes);
      if (!name.isEmpty()) {
        entries.put(name, ByteString.copyFrom(key.bytes()));
      }
    }
    return new RawConfig(entries);
  }

  /** Reverses {@link #encode}. */
  static RawConfig decode(ByteBuffer bytes) {
    Map<ByteString, ByteString> entries = new TreeMap<>(EMPTY.entries.comparator());
    while (bytes.hasRemaining()) {
      entries.put(takeField(bytes), takeField(bytes));
    }
    return new RawConfig(entries);
  }

  /** Returns the twelve hexadecimal digits that name the contents. */
  public String version() {
    return version;
  }

  /** Returns the names in the order of their bytes. */
  public List<Key> names() {
    return entries.keySet().stream().map(name -> Key.of(name.toByteArray())).toList();
  }

  /** Returns a copy of the value with this name, such as {@code db/host}. */
  public Optional<byte[]> bytes(CharSequence name) {
    return find(name).map(ByteString::toByteArray);
  }

  /**
   * Returns the value with this name as text.
   *
   * @throws KeelException.InvalidArgument if it is not UTF-8
   */
  public Optional<String> text(CharSequence name) {
    Optional<ByteString> value = find(name);
    if (value.isPresent() && !value.get().isValidUtf8()) {
      throw new KeelException.InvalidArgument("the value of the key \"" + name + "\" is not UTF-8");
    }
    return value.map(ByteString::toStringUtf8);
  }

  /** Leaves out the values, which may be secret. */
  @Override
  public String toString() {
    return version + " (" + entries.size() + " keys)";
  }

  /** Returns the bytes whose hash is the version. */
  byte[] encode() {
    ByteString.Output output = ByteString.newOutput();
    entries.forEach(
        (name, value) -> {
          for (ByteString field : List.of(name, value)) {
            byte[] length = (field.size() + ":").getBytes(US_ASCII);
            output.write(length, 0, length.length);
            output.write(field.toByteArray(), 0, field.size());
          }
        });
    return output.toByteString().toByteArray();
  }

  private Optional<ByteString> find(CharSequence name) {
    byte[] bytes = name instanceof Key key ? key.bytes() : name.toString().getBytes(UTF_8);
    return Optional.ofNullable(entries.get(ByteString.copyFrom(bytes)));
  }

  private static ByteString takeField(ByteBuffer bytes) {
    int length = 0;
    for (byte digit = bytes.get(); digit != ':'; digit = bytes.get()) {
      length = length * 10 + digit - '0';
    }
    return ByteString.copyFrom(bytes, length);
  }
}
