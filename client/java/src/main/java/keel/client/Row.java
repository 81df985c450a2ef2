package keel.client;

import keel.client.errors.KeelException;

/**
 * A row that a query has found.
 *
 * @param id the part of the key after the table's name and the slash
 * @param value the fields
 * @param <T> the type of the table's rows
 */
public record Row<T>(String id, T value) {
  /** Returns the number that an insert has given the row. It fails if the id is no number. */
  public long number() {
    try {
      return Long.parseLong(id);
    } catch (NumberFormatException e) {
      throw new KeelException.InvalidArgument("the id \"" + id + "\" is no number: use id()");
    }
  }
}
