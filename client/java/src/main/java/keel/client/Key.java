package keel.client;

import com.google.protobuf.ByteString;
import java.util.Objects;
import keel.client.errors.KeelException;

/**
 * A key of any bytes. Every method that takes a key as text also takes this class, and keeps its
 * bytes. As text it reads as UTF-8, so joining it with a string loses bytes that are not UTF-8.
 */
public final class Key implements CharSequence {
  static final int NUMBER_DIGITS = 20;

  private final ByteString bytes;

  Key(ByteString bytes) {
    this.bytes = bytes;
  }

  /** Returns the key with a copy of these bytes. */
  public static Key of(byte[] bytes) {
    return new Key(ByteString.copyFrom(bytes));
  }

  /** Pads a number to 20 digits, as in the keys of rows, so that keys sort by it. */
  public static String pad(long number) {
    if (number < 0) {
      throw new KeelException.InvalidArgument("a number in a key cannot be negative: " + number);
    }
    String digits = Long.toString(number);
    return "0".repeat(NUMBER_DIGITS - digits.length()) + digits;
  }

  /** Returns the bytes of a prefix or a bound, which may be empty. */
  static ByteString bytesOf(CharSequence text) {
    Objects.requireNonNull(text, "the key is null");
    if (text instanceof Key key) {
      return key.bytes;
    }
    String string = text.toString();
    ByteString bytes = ByteString.copyFromUtf8(string);
    // Java encodes half of a surrogate pair as a question mark.
    if (!bytes.toStringUtf8().equals(string)) {
      throw new KeelException.InvalidArgument(
          "the text has half of a surrogate pair, which UTF-8 cannot hold: cut it at a code point");
    }
    return bytes;
  }

  /** Returns the bytes of a key. */
  static ByteString encode(CharSequence key) {
    ByteString bytes = bytesOf(key);
    if (bytes.isEmpty()) {
      throw new KeelException.InvalidArgument("the key is empty: it needs at least one byte");
    }
    return bytes;
  }

  /** Returns a copy of the bytes. */
  public byte[] bytes() {
    return bytes.toByteArray();
  }

  @Override
  public int length() {
    return toString().length();
  }

  @Override
  public char charAt(int index) {
    return toString().charAt(index);
  }

  @Override
  public CharSequence subSequence(int start, int end) {
    return toString().substring(start, end);
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof Key key && bytes.equals(key.bytes);
  }

  @Override
  public int hashCode() {
    return bytes.hashCode();
  }

  @Override
  public String toString() {
    return bytes.toStringUtf8();
  }
}
