package keel.client.internal;

import io.grpc.Status;
import java.util.concurrent.ThreadLocalRandom;
import keel.client.internal.api.ErrorDetails.Retry;

/** One endpoint of the cluster, and what the client has learned about it. */
final class Member {
  private static final long DOWN_US_MIN = 100_000;
  private static final long DOWN_US_MAX = 5_000_000;

  final Endpoint endpoint;
  final Connection connection;
  final Merger merger;
  // A member limits the streams of a connection, so watches must not use up those of the calls.
  final Connection watchConnection;
  // On the other connections, a probe would wait behind large messages.
  final Connection probeConnection;
  // The application has named this endpoint.
  final boolean isSeed;
  // The newest member list names this endpoint.
  boolean isListed;
  // The endpoint has answered as a member of this cluster. An advertised address may be unreachable
  // from here, or lead to another cluster, as "localhost" does behind a tunnel.
  boolean isVerified;
  boolean isLearner;
  boolean isSilent;
  boolean hasAnswered;
  long id;
  long roundTripUs;
  long downUntilUs;
  // The time of its last status if it had no leader then, or else 0.
  long leaderlessUs;
  // The size of the uploads in flight.
  long uploadBytes;
  // When the first of its unanswered probes was sent, and the time from which its delay counts.
  long firstProbeUs;
  long busyUntilUs;
  // The error of the last request, or null if the member has answered it.
  Failure failure;
  // Its last refusal as part of a fenced cluster, and the time of that. An answer resets them.
  Failure fence;
  long fencedUs;

  private int failures;

  Member(Endpoint endpoint, Loop loop, TlsFiles tls, boolean isSeed) {
    this.endpoint = endpoint;
    this.connection = new Connection(endpoint, loop, tls);
    this.merger = new Merger(connection, loop);
    this.watchConnection = new Connection(endpoint, loop, tls);
    this.probeConnection = new Connection(endpoint, loop, tls);
    this.isSeed = isSeed;
  }

  boolean isCandidate() {
    return isSeed || (isListed && isVerified);
  }

  boolean isUp(long nowUs) {
    return !isSilent && fence == null && downUntilUs <= nowUs;
  }

  boolean isUnreachable() {
    return failure != null && !failure.isFromMember();
  }

  boolean refusesTls() {
    return failure != null && Errors.explainTls(failure.status()) != null;
  }

  /** Returns whether the last request got an error, rather than no reply. */
  boolean refusesCalls() {
    return failure != null && failure.status().getCode() != Status.Code.DEADLINE_EXCEEDED;
  }

  /** Restarts the delay of the probe, unless this data was sent after it. */
  void noteData(long sentUs) {
    if (sentUs <= firstProbeUs) {
      busyUntilUs = Math.max(busyUntilUs, Time.nowUs());
    }
  }

  void noteAnswer() {
    setHostUnknown(false);
    hasAnswered = true;
    failure = null;
    failures = 0;
    downUntilUs = 0;
    fence = null;
    fencedUs = 0;
  }

  /** Records a failed request. A member that cannot be reached is avoided for a while. */
  void noteFailure(Failure result) {
    if (result.isRefusal()) {
      noteAnswer();
      return;
    }
    setHostUnknown(Errors.isUnknownHost(result.status()));
    failure = result;
    long nowUs = Time.nowUs();
    if (result.isFromMember()) {
      hasAnswered = true;
      isLearner |= result.retry() == Retry.AT_VOTER;
      isVerified &= result.retry() != Retry.AT_OTHER_ADDRESS;
      fence = result.retry() == Retry.AT_OTHER_CLUSTER ? result : null;
      fencedUs = fence == null ? 0 : nowUs;
    } else if (downUntilUs <= nowUs) {
      // A broken connection fails many requests at once, which count as one failure.
      long waitUs = Math.min(DOWN_US_MAX, DOWN_US_MIN << Math.min(failures++, 6));
      downUntilUs = nowUs + ThreadLocalRandom.current().nextLong(waitUs * 3 / 4, waitUs);
    }
  }

  private void setHostUnknown(boolean isUnknown) {
    connection.isHostUnknown = isUnknown;
    watchConnection.isHostUnknown = isUnknown;
    probeConnection.isHostUnknown = isUnknown;
  }

  @Override
  public String toString() {
    return endpoint.toString();
  }
}
