package keel.client.internal.live;

import java.time.Duration;
import keel.client.KeelClient;
import keel.client.errors.KeelException;

/** Decides at the start of a config, a registration or a resolver whether the cluster is there. */
public final class FirstContact {
  /** The cluster counts as unavailable after this time. */
  public static final Duration WAIT = Duration.ofSeconds(3);

  /** The limit for each further call at the start, after the cluster has answered. */
  public static final Duration CALL_TIMEOUT = Duration.ofSeconds(10);

  private static final Duration ATTEMPT = Duration.ofSeconds(1);

  private FirstContact() {}

  /**
   * Reads a key until the cluster answers. The failures of earlier calls count towards the wait.
   *
   * @throws KeelException.Unavailable if it has not answered after about {@code wait}
   */
  public static void await(KeelClient keel, String key, Duration wait) {
    Duration left = wait.minus(keel.unavailableFor());
    if (left.toMillis() <= 0) {
      throw new KeelException.Unavailable(
          "the cluster has not answered for " + keel.unavailableFor().toMillis() + " ms");
    }
    // This counts attempts, not time, because a young JVM may spend seconds on loading classes.
    for (; ; left = left.minus(ATTEMPT)) {
      boolean isLast = left.compareTo(ATTEMPT) <= 0;
      try {
        keel.withTimeout(isLast ? left : ATTEMPT).get(key);
        return;
      } catch (KeelException.Unavailable | KeelException.Fenced e) {
        if (isLast) {
          throw e;
        }
      }
    }
  }

  /**
   * Returns whether an error at the start calls for other settings, so that no cache may hide it.
   */
  public static boolean isFatal(KeelException error) {
    return error instanceof KeelException.Denied
        || error instanceof KeelException.Tls
        || error instanceof KeelException.Unsupported
        || error instanceof KeelException.Closed
        || error instanceof KeelException.Interrupted;
  }
}
