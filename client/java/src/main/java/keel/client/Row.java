package keel.client;

import java.util.function.Supplier;
import keel.client.errors.KeelException;

/**
 * A row that a query has found, or that an update has left. It is thread-safe.
 *
 * @param <T> the type of the table's rows
 */
public final class Row<T> {
  private final Object id;
  private final Supplier<T> decode;
  private T value;

  Row(Object id, Supplier<T> decode) {
    this.id = id;
    this.decode = decode;
  }

  /**
   * Returns the id: a {@code Long}, text, or the {@link Reference} of a row that this transaction
   * inserts. The calls for rows take it as it is, or as its text.
   */
  public Object id() {
    return id;
  }

  /** Returns the id as a number. It fails if the id is text, or is unknown before the commit. */
  public long number() {
    if (id instanceof CharSequence) {
      throw new KeelException.InvalidArgument("the id \"" + id + "\" is no number: use id()");
    }
    return id instanceof Reference reference ? reference.value() : (Long) id;
  }

  /**
   * Returns the fields.
   *
   * @throws KeelException.InvalidArgument if they do not fit the type; an update can repair them
   */
  public synchronized T value() {
    if (value == null) {
      value = decode.get();
    }
    return value;
  }
}
