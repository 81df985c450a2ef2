package keel.client;

import keel.client.errors.KeelException;

/**
 * The values that a counter may have after a change.
 *
 * @param min the smallest one
 * @param max the greatest one
 */
public record Bounds(long min, long max) {
  /** Allows any 64-bit number. */
  public static final Bounds NONE = new Bounds(Long.MIN_VALUE, Long.MAX_VALUE);

  /** Checks that the bounds allow some value. */
  public Bounds {
    if (min > max) {
      throw new KeelException.InvalidArgument(
          "invalid bounds: the minimum " + min + " is above the maximum " + max);
    }
  }

  /** Allows this value and greater ones. */
  public static Bounds atLeast(long min) {
    return new Bounds(min, Long.MAX_VALUE);
  }

  /** Allows this value and smaller ones. */
  public static Bounds atMost(long max) {
    return new Bounds(Long.MIN_VALUE, max);
  }
}
