package keel.client.internal;

/** Measures for how long the calls of a client have found no cluster. It is thread-safe. */
public final class Outage {
  // After this time without a further failure, the cluster may be back.
  private static final long MEMORY_US = 10_000_000;

  private long answeredUs;
  private long beganUs;
  private long failedUs;

  /** Returns the time from the start of the first failed attempt to the last failure, or 0. */
  public synchronized long lengthUs() {
    return Time.nowUs() - failedUs > MEMORY_US ? 0 : failedUs - beganUs;
  }

  synchronized void noteAnswer() {
    answeredUs = Time.nowUs();
    failedUs = 0;
  }

  synchronized void noteFailure(long startedUs) {
    long sinceUs = Math.max(startedUs, answeredUs);
    beganUs = startedUs - failedUs > MEMORY_US ? sinceUs : Math.min(beganUs, sinceUs);
    failedUs = Time.nowUs();
  }
}
