package keel.client.internal;

import java.util.HashMap;
import java.util.Map;
import keel.client.internal.api.ErrorDetails.Retry;
import keel.client.internal.etcdserverpb.MemberListRequest;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Finds members that are frozen or cut off, and so send no error. A member is silent if its probe
 * stays unanswered after another member has answered one. So nobody is silent during an election,
 * or while the whole cluster is slow. See docs/reference/clients.md.
 */
final class SilenceDetector {
  private static final Logger LOG = LoggerFactory.getLogger(SilenceDetector.class);
  private static final long PROBE_TIMEOUT_US = 5_000_000;
  private static final long REPROBE_US = 400_000;
  // A member can answer this only while it reaches a majority.
  private static final byte[] PROBE =
      MemberListRequest.newBuilder().setLinearizable(true).build().toByteArray();

  private final Dispatcher dispatcher;
  private final Members members;
  private final Hedging hedging;
  private final Map<Member, Probing> probings = new HashMap<>();

  /** The state of the probes of one member. A time of 0 means "not so". */
  private static final class Probing {
    // These two are collected anew for each check.
    long lateCallUs;
    boolean servesWatch;
    long noLeaderUs;
    long probedUs;
    boolean isRunning;
    int failures;
    long suspectedUs;
    // The member holds a call or a watch. Otherwise it is probed only for comparison.
    boolean isNeeded;
    // The time at which another member has answered a probe.
    long overtakenUs;
    long graceUs;
  }

  SilenceDetector(Dispatcher dispatcher, Members members, Hedging hedging) {
    this.dispatcher = dispatcher;
    this.members = members;
    this.hedging = hedging;
  }

  void noteLateCall(Member member, long sentUs) {
    Probing probing = probingOf(member);
    probing.lateCallUs = Math.max(probing.lateCallUs, sentUs);
  }

  void noteWatch(Member member) {
    probingOf(member).servesWatch = true;
  }

  void noteNoLeader(Member member) {
    probingOf(member).noLeaderUs = Time.nowUs();
  }

  /** Acts on the notes since the last check. Returns whether it awaits a verdict on a member. */
  boolean check(long nowUs) {
    boolean hasSuspect = false;
    for (Member member : members.all()) {
      Probing probing = probingOf(member);
      if (nowUs < probing.noLeaderUs + REPROBE_US) {
        noteLateCall(member, probing.noLeaderUs);
      }
      check(member, probing, nowUs);
      probing.lateCallUs = 0;
      probing.servesWatch = false;
      hasSuspect |= probing.suspectedUs != 0;
    }
    return hasSuspect;
  }

  private void check(Member member, Probing probing, long nowUs) {
    boolean isOld = nowUs >= probing.probedUs + REPROBE_US;
    if (member.isSilent && member.isCandidate() && isOld) {
      probe(member, nowUs);
    }
    boolean isNeeded = probing.lateCallUs != 0 || probing.servesWatch;
    if (isNeeded) {
      probing.isNeeded = true;
    } else if (!probing.isRunning) {
      probing.suspectedUs = 0;
    }
    if (probing.suspectedUs == 0) {
      boolean isDue = isNeeded && (isOld || probing.lateCallUs > probing.probedUs);
      // With a single address there is nowhere to go.
      if (!isDue || members.countCandidates() < 2) {
        return;
      }
      suspect(member, probing, nowUs);
    }
    probe(member, nowUs);
    long lateUs = member.busyUntilUs + hedging.probeDelayUs(nowUs);
    if (nowUs < lateUs) {
      return;
    }
    if (probing.overtakenUs == 0) {
      if (probing.isNeeded) {
        probeAllVoters(nowUs);
      }
    } else if (nowUs
        >= Math.max(lateUs, probing.overtakenUs) + probing.graceUs + 2 * member.roundTripUs) {
      probing.suspectedUs = 0;
      setSilent(member, true);
    }
  }

  private void suspect(Member member, Probing probing, long nowUs) {
    member.firstProbeUs = nowUs;
    member.busyUntilUs = nowUs + hedging.uploadUs(member.uploadBytes);
    probing.suspectedUs = nowUs;
    probing.overtakenUs = 0;
    // This is fixed now, because the replies that have waited for an election lengthen the delay.
    probing.graceUs = hedging.probeDelayUs(nowUs) / 2;
  }

  // All of them become suspects, because a partition may have taken several members.
  private void probeAllVoters(long nowUs) {
    for (Member member : members.all()) {
      if (member.isCandidate() && !member.isLearner && !member.isSilent && member.fence == null) {
        probe(member, nowUs);
        Probing probing = probingOf(member);
        if (probing.suspectedUs == 0) {
          suspect(member, probing, nowUs);
          probing.isNeeded = false;
        }
      }
    }
  }

  private void probe(Member member, long nowUs) {
    Probing probing = probingOf(member);
    // An election may fail one probe, so only further failures cause a pause.
    long pauseUs = Math.min(REPROBE_US, Dispatcher.TICK_US << Math.min(probing.failures, 8));
    if (probing.isRunning || (probing.failures > 1 && nowUs < probing.probedUs + pauseUs)) {
      return;
    }
    probing.isRunning = true;
    probing.probedUs = nowUs;
    int login = dispatcher.login.generation();
    dispatcher.sendOnce(
        member,
        member.probeConnection,
        Rpc.MEMBER_LIST,
        PROBE,
        PROBE_TIMEOUT_US,
        exchange -> onProbeEnd(exchange, login));
  }

  private void onProbeEnd(Exchange exchange, int login) {
    long nowUs = Time.nowUs();
    Member member = exchange.member;
    Probing probing = probingOf(member);
    probing.isRunning = false;
    Failure failure = exchange.failure;
    // Learners and fenced members answer by themselves, which says nothing about a majority.
    boolean isOutsider =
        failure != null
            && (failure.retry() == Retry.AT_VOTER || failure.retry() == Retry.AT_OTHER_CLUSTER);
    if (failure == null) {
      hedging.onReply(Request.Kind.READ, probing.probedUs, nowUs);
    } else if (!failure.isRefusal() && !isOutsider) {
      if (++probing.failures == 1 && probing.suspectedUs != 0) {
        probe(member, nowUs);
      }
      return;
    } else {
      // A client that only watches makes no call that would renew its token.
      dispatcher.login.renewIfRefused(failure, login);
    }
    probing.failures = 0;
    probing.suspectedUs = 0;
    if (nowUs <= probing.probedUs + hedging.probeDelayUs(nowUs) + 2 * member.roundTripUs) {
      setSilent(member, false);
    }
    if (member.isSilent || isOutsider) {
      return;
    }
    for (Probing other : probings.values()) {
      if (other.suspectedUs != 0 && other.overtakenUs == 0) {
        other.overtakenUs = nowUs;
      }
    }
  }

  private void setSilent(Member member, boolean isSilent) {
    if (member.isSilent != isSilent) {
      LOG.debug(isSilent ? "Member {} is silent" : "Member {} answers again", member);
      member.isSilent = isSilent;
      dispatcher.discovery.refreshSoon();
    }
  }

  private Probing probingOf(Member member) {
    return probings.computeIfAbsent(member, unused -> new Probing());
  }
}
