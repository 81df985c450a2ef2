package keel.client.internal;

/** Decides when a reply is late, and limits the hedged requests. See docs/reference/clients.md. */
final class Hedging {
  static final long DELAY_US_MIN = 50_000;
  // A request of this size is an upload: on a slow link it delays everything behind it.
  static final int UPLOAD_BYTES_MIN = 16 << 10;
  private static final long UPLOAD_US_MAX = 5_000_000;
  private static final long LOGIN_DELAY_US_MIN = 5 * DELAY_US_MIN;
  private static final long RECENT_WRITE_US = 1_000_000;
  private static final int REPLIES_PER_HEDGE = 10;
  private static final int BUDGET_MAX = 10 * REPLIES_PER_HEDGE;

  private final Estimate reads = new Estimate(DELAY_US_MIN);
  private final Estimate writes = new Estimate(DELAY_US_MIN);
  private final Estimate logins = new Estimate(LOGIN_DELAY_US_MIN);
  private int budget = BUDGET_MAX;
  // The time to upload one byte; at first that of 2 Mbit/s.
  private double byteUs = 4;

  /** Returns how long a call or a watch stays with its member after moves without progress. */
  static long stayUs(int moves) {
    return moves < 2 ? 0 : 500_000L << Math.min(moves - 2, 12);
  }

  // A slow link may let a short burst pass at once, so one sample at most halves the time.
  void onUpload(long queuedBytes, long latencyUs) {
    byteUs = Math.max(byteUs / 2, (double) latencyUs / queuedBytes);
  }

  /** Returns how long uploads of this total size may delay a probe. */
  long uploadUs(long queuedBytes) {
    return Math.min(UPLOAD_US_MAX, (long) (2 * queuedBytes * byteUs));
  }

  void onReply(Request.Kind kind, long sentUs, long receivedUs) {
    budget = Math.min(BUDGET_MAX, budget + 1);
    estimateOf(kind).add(sentUs, receivedUs);
  }

  long delayUs(Request.Kind kind) {
    return estimateOf(kind).delayUs();
  }

  /** A probe may wait behind the client's own writes, so their delay counts too. */
  long probeDelayUs(long nowUs) {
    boolean isWriting = nowUs < writes.sampledUs + writes.delayUs() + RECENT_WRITE_US;
    return Math.max(reads.delayUs(), isWriting ? writes.delayUs() : 0);
  }

  /** Pays for one hedged request, if the budget allows it. */
  boolean trySpend() {
    if (budget < REPLIES_PER_HEDGE) {
      return false;
    }
    budget -= REPLIES_PER_HEDGE;
    return true;
  }

  private Estimate estimateOf(Request.Kind kind) {
    return kind.writes() ? writes : kind == Request.Kind.LOGIN ? logins : reads;
  }

  /** The mean latency and its mean deviation, as in RFC 6298. */
  private static final class Estimate {
    private final long delayUsMin;
    private long meanUs;
    private long deviationUs;
    private long sampledUs;

    Estimate(long delayUsMin) {
      this.delayUsMin = delayUsMin;
    }

    long delayUs() {
      return Math.max(delayUsMin, 2 * (meanUs + deviationUs));
    }

    // The requests that waited for one election must not make the client slow to notice the next
    // one. So only one sample counts per round trip, and only up to twice the delay.
    void add(long sentUs, long receivedUs) {
      if (sentUs < sampledUs) {
        return;
      }
      long sampleUs = Math.min(receivedUs - sentUs, 2 * delayUs());
      deviationUs = (3 * deviationUs + Math.abs(sampleUs - meanUs)) / 4;
      meanUs = (7 * meanUs + sampleUs) / 8;
      sampledUs = receivedUs;
    }
  }
}
