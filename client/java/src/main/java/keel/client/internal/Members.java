package keel.client.internal;

import io.grpc.ManagedChannel;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import keel.client.errors.KeelException;

/** The members that the client knows, and the choice among them. */
final class Members {
  private final List<Member> all = new ArrayList<>();
  private final Loop loop;
  private final TlsFiles tls;
  // The member id of the leader, or 0 if it is not known.
  long leaderId;
  // Clients start at different members, so that their watches do not all go to the first one.
  private int turn = ThreadLocalRandom.current().nextInt(1 << 16);

  Members(Settings settings, Loop loop) {
    this.loop = loop;
    this.tls = settings.tls();
    settings.endpoints().forEach(endpoint -> add(endpoint, true));
  }

  List<Member> all() {
    return all;
  }

  /** Replaces the endpoints that come from the member list. */
  void setListed(Collection<Endpoint> endpoints) {
    // A client that was given only TLS endpoints must not send its password in plain text.
    boolean needsTls = all.stream().allMatch(member -> !member.isSeed || member.endpoint.usesTls());
    for (Endpoint endpoint : endpoints) {
      if (endpoint.usesTls() ? tls != null : !needsTls) {
        add(endpoint, false);
      }
    }
    all.forEach(member -> member.isListed = endpoints.contains(member.endpoint));
  }

  /** Returns the leader, or null if it is unknown or cannot be used. */
  Member leader(long nowUs) {
    for (Member member : all) {
      if (leaderId != 0 && member.id == leaderId && member.isCandidate() && member.isUp(nowUs)) {
        return member;
      }
    }
    return null;
  }

  /** Returns the best member, even if all are down. It is {@code failed} only as a last resort. */
  Member pick(boolean prefersLeader, Member failed) {
    Member member = pickUsable(prefersLeader, other -> other == failed);
    if (member != null) {
      return member;
    }
    // A silent member would hold the request, so even the one that has just failed is better.
    // Fenced members come after those, and in turn, because a fence can be undone.
    long nowUs = Time.nowUs();
    return all.stream()
        .filter(Member::isCandidate)
        .min(
            Comparator.<Member, Boolean>comparing(other -> other.isLearner)
                .thenComparingLong(other -> other.fencedUs)
                .thenComparing(other -> other.isSilent)
                .thenComparing(other -> other == failed)
                .thenComparingLong(other -> Math.max(nowUs, other.downUntilUs)))
        .orElseThrow();
  }

  /** Returns the leader, or else each usable voter in turn, or null if there is none. */
  Member pickUsable(boolean prefersLeader, Predicate<Member> isExcluded) {
    long nowUs = Time.nowUs();
    Member leader = prefersLeader ? leader(nowUs) : null;
    if (leader != null && !isExcluded.test(leader)) {
      return leader;
    }
    for (int i = 0; i < all.size(); i++) {
      turn = (turn + 1) % all.size();
      Member member = all.get(turn);
      if (member.isCandidate()
          && !member.isLearner
          && member.isUp(nowUs)
          && !isExcluded.test(member)) {
        return member;
      }
    }
    return null;
  }

  int countCandidates() {
    return (int) all.stream().filter(Member::isCandidate).count();
  }

  /** Returns whether any member has ever answered this client. */
  boolean hasAnswered() {
    for (Member member : all) {
      if (member.hasAnswered) {
        return true;
      }
    }
    return false;
  }

  boolean allCandidates(Predicate<Member> test) {
    return all.stream().filter(Member::isCandidate).allMatch(test);
  }

  /** Returns an error if all configured endpoints have refused as fenced since then, or null. */
  KeelException checkFenced(long sinceUs) {
    for (Member member : all) {
      if (member.isSeed && (member.fence == null || member.fencedUs < sinceUs)) {
        return null;
      }
    }
    return Errors.toException(all.get(0).fence, all.get(0));
  }

  /**
   * Returns the error for a request that gives up, with the last failure of each endpoint. It has
   * the kind of the request's last refusal, which may be null.
   */
  KeelException toError(String summary, long startedUs, Failure refusal) {
    String text =
        all.stream()
            .filter(Member::isCandidate)
            .map(member -> member + ": " + describe(member, startedUs))
            .collect(Collectors.joining("; ", summary + ": ", ""));
    if (refusal != null) {
      return Errors.toException(refusal.details(), text);
    }
    // A fence or a certificate is to blame only if the client has found no member that could serve.
    if (allCandidates(member -> member.fence != null || member.isUnreachable())) {
      for (Member member : all) {
        if (member.fence != null && member.isCandidate()) {
          return Errors.toException(member.fence.details(), text);
        }
      }
      if (all.stream().anyMatch(Member::refusesTls)) {
        return new KeelException.Tls(text);
      }
    }
    return new KeelException.Unavailable(text);
  }

  /** Begins to close all channels, and returns them. */
  List<ManagedChannel> close() {
    return all.stream()
        .flatMap(each -> Stream.of(each.connection, each.watchConnection, each.probeConnection))
        .flatMap(connection -> connection.close().stream())
        .toList();
  }

  private static String describe(Member member, long startedUs) {
    // A member without a leader may hold a request until the call times out.
    if (member.leaderlessUs > startedUs) {
      return "it answers but has no leader";
    }
    if (member.failure != null) {
      return Errors.explain(member.failure, member);
    }
    return member.hasAnswered && !member.isSilent ? "it is reachable" : "it does not reply";
  }

  private void add(Endpoint endpoint, boolean isSeed) {
    if (all.stream().noneMatch(member -> member.endpoint.equals(endpoint))) {
      all.add(new Member(endpoint, loop, tls, isSeed));
    }
  }
}
