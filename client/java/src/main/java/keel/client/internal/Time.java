package keel.client.internal;

import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;

/** The monotonic clock and the backoff, in microseconds. Any thread may call these methods. */
public final class Time {
  /** A wait of this length, about a century, never ends, but cannot overflow in a sum. */
  public static final long FOREVER_US = TimeUnit.DAYS.toMicros(36_500);

  private static final long BACKOFF_US_MIN = 20_000;
  private static final long BACKOFF_US_MAX = 1_000_000;
  // The clock starts at one day, so that a field with the time 0 lies in the distant past.
  private static final long ORIGIN_NS = System.nanoTime() - TimeUnit.DAYS.toNanos(1);

  private Time() {}

  /** Returns the time of the monotonic clock. */
  public static long nowUs() {
    return (System.nanoTime() - ORIGIN_NS) / 1000;
  }

  /** Converts a duration, and limits it to {@link #FOREVER_US}. */
  public static long toUs(Duration duration) {
    return Math.max(0, Math.min(FOREVER_US, TimeUnit.MICROSECONDS.convert(duration)));
  }

  /** Returns a random pause that doubles with the number of earlier pauses. */
  static long backoffUs(int pauses) {
    long limitUs = Math.min(BACKOFF_US_MAX, BACKOFF_US_MIN << Math.min(pauses, 16));
    return ThreadLocalRandom.current().nextLong(limitUs / 2, limitUs);
  }
}
