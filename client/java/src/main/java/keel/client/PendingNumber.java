package keel.client;

/**
 * The value that a counter has after {@link Transaction#add}. The cluster computes it at the
 * commit. Until then, its text stands for it in the keys and values of the same transaction.
 */
public final class PendingNumber {
  // This is null until somebody needs it, because a transaction can have only a few.
  String placeholder;
  private Long value;

  PendingNumber() {}

  /**
   * Returns the number.
   *
   * @throws IllegalStateException before the transaction has been committed
   */
  public long value() {
    if (value == null) {
      throw new IllegalStateException(
          "the number is not known before the commit: use its text(), or return it from transact");
    }
    return value;
  }

  /**
   * Returns a text that is stored as the number, padded to 20 digits. Inside a JSON value it stays
   * a padded string, so the field must be a {@code String}.
   */
  public String text() {
    if (value != null) {
      return Key.pad(value);
    }
    if (placeholder == null) {
      placeholder = Op.newPlaceholder();
    }
    return placeholder;
  }

  /** Returns {@link #text} before the commit, so {@code "orders/" + number} is a numbered key. */
  @Override
  public String toString() {
    return value != null && value < 0 ? value.toString() : text();
  }

  void resolve(Long committed) {
    value = committed;
  }
}
