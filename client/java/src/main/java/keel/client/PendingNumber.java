package keel.client;

import com.fasterxml.jackson.annotation.JsonValue;
import keel.client.errors.KeelException;

/**
 * A number that the cluster computes at the commit of a transaction, such as the value of a counter
 * after {@link Transaction#add}. Until then it has neither a value nor a text.
 */
public sealed class PendingNumber permits Reference {
  Long value;

  PendingNumber() {}

  /**
   * Returns the number.
   *
   * @throws KeelException.InvalidArgument before the transaction has been committed
   */
  @JsonValue
  public long value() {
    if (value == null) {
      throw earlyError("number");
    }
    return value;
  }

  static KeelException earlyError(String what) {
    return new KeelException.InvalidArgument(
        "the %s is not known before the commit: return it from transact, and read it then"
            .formatted(what));
  }

  /** Returns the {@link #value} as text, and so fails before the commit. */
  @Override
  public String toString() {
    return Long.toString(value());
  }
}
