package keel.client;

import com.google.protobuf.ByteString;
import java.math.BigInteger;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import keel.client.errors.KeelException;

/** Converts between the id of a row and the end of its key, as {@link Table} describes. */
final class RowId {
  private static final Pattern DECIMAL = Pattern.compile("(=*)(0|[1-9][0-9]{0,18})");
  private static final Pattern PADDED = Pattern.compile("[0-9]{20}");
  private static final Pattern PENDING = Pattern.compile("\\x00(0|[1-9][0-9]{0,8})");

  private RowId() {}

  /** The owner is that of {@link Values#toJson}. */
  static ByteString encode(Object id, Object owner) {
    if (id instanceof CharSequence text) {
      if (!isDecimal(text.toString())) {
        return Key.encode(text);
      }
      return text.charAt(0) == '='
          ? Key.encode(text).substring(1)
          : encode(Long.parseLong(text.toString()), owner);
    }
    if (id instanceof Reference reference && reference.isPendingIn(owner)) {
      return Key.encode("\0" + reference.insert);
    }
    if (id instanceof PendingNumber number) {
      return encode(number.value(), owner);
    }
    if (id instanceof Long || id instanceof Integer) {
      return Key.encode(Key.pad(((Number) id).longValue()));
    }
    throw new KeelException.InvalidArgument(
        "invalid id of the type " + id.getClass().getName() + ": want a long, an int or text");
  }

  /** The inserts are those of the transaction that has read the row. */
  static Object decode(ByteString id, List<Reference> inserts) {
    String text = id.toStringUtf8();
    if (PADDED.matcher(text).matches() && fitsLong(text)) {
      return Long.valueOf(text);
    }
    if (PENDING.matcher(text).matches() && Integer.parseInt(text.substring(1)) < inserts.size()) {
      return inserts.get(Integer.parseInt(text.substring(1)));
    }
    if (isDecimal(text)) {
      return "=" + text;
    }
    return id.isValidUtf8() ? text : new Key(id);
  }

  private static boolean isDecimal(String text) {
    Matcher decimal = DECIMAL.matcher(text);
    return decimal.matches() && fitsLong(decimal.group(2));
  }

  private static boolean fitsLong(String digits) {
    return new BigInteger(digits).bitLength() < Long.SIZE;
  }
}
