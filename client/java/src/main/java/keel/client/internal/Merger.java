package keel.client.internal;

import io.grpc.CallOptions;
import java.util.concurrent.Future;

/**
 * Lets the concurrent calls to one member travel together. It opens a stream when two calls
 * overlap, and gives it up when it is useless, old or stalled. No call waits for a stream: until
 * one has proved that it works, calls travel alone. See docs/design/merged_calls.md.
 */
final class Merger {
  // The limits count checks and not time, so that a pause of the JVM does not count against a
  // stream.
  private static final long CHECK_US = 400_000;
  // A stream takes no more calls if none has succeeded for so long. It is idle, or has stalled, or
  // a load balancer has tied it to a member that cannot serve.
  private static final int USELESS_CHECKS = 5;
  // The calls of a stream fail if it owes a reply, and receives nothing for so long.
  private static final int STALLED_CHECKS = 12;
  // A stream keeps its connection open, which a proxy that reloads may want to close.
  private static final int LIFETIME_CHECKS = 150;
  // After a failure, calls travel alone for a time that doubles within these limits.
  private static final long PAUSE_US_MIN = 1_000_000;
  private static final long PAUSE_US_MAX = 60_000_000;

  private final Connection connection;
  private final Loop loop;
  // This is set from the opening of a stream until it takes no more calls.
  private Supervisor current;
  private int inFlight;
  private long pauseUs;
  private long pausedUntilUs;

  Merger(Connection connection, Loop loop) {
    this.connection = connection;
    this.loop = loop;
  }

  /** Counts a call until {@link #leave}, and returns the stream for it, or null. */
  BatchStream enter() {
    if (++inFlight > 1 && current == null && Time.nowUs() >= pausedUntilUs) {
      current = new Supervisor();
    }
    return current != null && current.stream.isProven() ? current.stream : null;
  }

  void leave() {
    inFlight--;
  }

  /** Checks one stream from its opening to its end. */
  private final class Supervisor {
    final BatchStream stream =
        new BatchStream(connection.newCall(Rpc.BATCH, CallOptions.DEFAULT), loop, this::onEnd);
    private Future<?> timer;
    private int age;
    private int useless;
    private int silent;

    Supervisor() {
      stream.start();
      timer = loop.schedule(CHECK_US, this::check);
    }

    private void check() {
      BatchStream.Activity since = stream.takeActivity();
      useless = since.hasSucceeded ? 0 : useless + 1;
      if (since.hasReceived) {
        silent = 0;
      } else if (silent > 0 || since.hadCalls || current != this) {
        silent++;
      }
      if (silent >= STALLED_CHECKS || (useless >= USELESS_CHECKS && !stream.isProven())) {
        stream.abort();
        return;
      }
      // A call may take long for good reasons, such as an election, but a ping does not.
      if (silent == 1) {
        stream.ping();
      }
      if (useless >= USELESS_CHECKS || ++age >= LIFETIME_CHECKS) {
        release(silent > 1);
        stream.close();
      }
      timer = loop.schedule(CHECK_US, this::check);
    }

    private void onEnd(boolean hasFailed) {
      timer.cancel(false);
      release(hasFailed);
    }

    /** Makes way for the next stream. */
    private void release(boolean hasFailed) {
      if (current == this) {
        current = null;
        pauseUs = hasFailed ? Math.min(Math.max(2 * pauseUs, PAUSE_US_MIN), PAUSE_US_MAX) : 0;
        pausedUntilUs = Time.nowUs() + pauseUs;
      }
    }
  }
}
