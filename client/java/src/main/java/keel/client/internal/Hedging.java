package keel.client.internal;

/** Decides when a reply is late, and limits the hedged requests. See docs/clients.md. */
final class Hedging {
  static final long DELAY_US_MIN = 50_000;
  private static final long LOGIN_DELAY_US_MIN = 5 * DELAY_US_MIN;
  private static final long RECENT_WRITE_US = 1_000_000;
  private static final int REPLIES_PER_HEDGE = 10;
  private static final int BUDGET_MAX = 10 * REPLIES_PER_HEDGE;

  private final Estimate reads = new Estimate(DELAY_US_MIN);
  private final Estimate writes = new Estimate(DELAY_US_MIN);
  private final Estimate logins = new Estimate(LOGIN_DELAY_US_MIN);
  private int budget = BUDGET_MAX;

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
