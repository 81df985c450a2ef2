package keel.client.internal;

import com.google.protobuf.CodedInputStream;
import com.google.protobuf.WireFormat;
import io.grpc.Metadata;
import io.grpc.Status;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Consumer;
import keel.client.errors.KeelException;
import keel.client.internal.api.ErrorDetails.Retry;
import keel.client.internal.etcdserverpb.AuthStatusResponse;
import keel.client.internal.etcdserverpb.MemberListResponse;
import keel.client.internal.etcdserverpb.ResponseHeader;
import keel.client.internal.etcdserverpb.StatusResponse;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Finds all members from any one of them, and finds the leader. An idle client sends nothing. */
final class Discovery {
  private static final Logger LOG = LoggerFactory.getLogger(Discovery.class);
  private static final long REFRESH_US = 10_000_000;
  private static final long REFRESH_WITHOUT_LEADER_US = 500_000;
  private static final long ROUND_GAP_US = 50_000;
  private static final long TIMEOUT_US = 2_000_000;
  private static final Metadata.Key<String> CLUSTER_ID =
      Metadata.Key.of("keel-cluster-id", Metadata.ASCII_STRING_MARSHALLER);
  // Every reply has its header in field 1.
  private static final int HEADER_TAG = 1 << 3 | WireFormat.WIRETYPE_LENGTH_DELIMITED;

  private final Dispatcher dispatcher;
  private final Members members;
  // A member has one request at a time, so that a silent one does not delay the next round.
  private final Set<Member> waitingFor = new HashSet<>();
  private long roundUs;
  private boolean isRoundScheduled;
  private boolean needsList;
  private long clusterId;
  private long term;
  private long writeTerm;

  Discovery(Dispatcher dispatcher, Members members) {
    this.dispatcher = dispatcher;
    this.members = members;
  }

  /** Starts a round if the last one is old. */
  void onUse(long nowUs) {
    long ageUs = nowUs - roundUs;
    if (ageUs > REFRESH_US
        || (ageUs > REFRESH_WITHOUT_LEADER_US && members.leader(nowUs) == null)) {
      refreshSoon();
    }
  }

  /** Notices a new term in the reply to a write, because a leader may hand over without errors. */
  void onWriteReply(byte[] reply) {
    long replyTerm = readHeader(reply).getRaftTerm();
    if (replyTerm != writeTerm && replyTerm > term) {
      refreshSoon();
    }
    writeTerm = replyTerm;
  }

  /**
   * Makes a member of another Keel cluster refuse the call. Returns the cluster that must answer,
   * or 0 for a seed, which a restored cluster may take over.
   */
  long addClusterId(Member to, Metadata metadata) {
    if (to.isSeed) {
      return 0;
    }
    metadata.put(CLUSTER_ID, Long.toUnsignedString(clusterId));
    return clusterId;
  }

  /** Returns whether a reply names another cluster. etcd ignores the id in a call. */
  static boolean isForeign(byte[] reply, long expectedId) {
    long id = expectedId == 0 ? 0 : readHeader(reply).getClusterId();
    return id != 0 && id != expectedId;
  }

  private static ResponseHeader readHeader(byte[] reply) {
    try {
      CodedInputStream input = CodedInputStream.newInstance(reply);
      if (input.readTag() == HEADER_TAG) {
        return ResponseHeader.parseFrom(input.readByteArray());
      }
    } catch (IOException e) {
      // The caller parses the reply too, and reports the error.
    }
    return ResponseHeader.getDefaultInstance();
  }

  void refreshSoon() {
    if (isRoundScheduled || dispatcher.isClosed()) {
      return;
    }
    long waitUs = roundUs + ROUND_GAP_US - Time.nowUs();
    if (waitUs <= 0) {
      startRound();
    } else {
      isRoundScheduled = true;
      dispatcher.loop.schedule(waitUs, this::startRound);
    }
  }

  private void startRound() {
    isRoundScheduled = false;
    roundUs = Time.nowUs();
    needsList = true;
    // A restored cluster may have a lower term.
    term = 0;
    for (Member member : members.all()) {
      if (member.isSeed || member.isListed) {
        requestStatus(member);
      }
    }
  }

  private void requestStatus(Member member) {
    if (!waitingFor.add(member)) {
      return;
    }
    if (member.isCandidate() || !dispatcher.login.hasUser()) {
      send(member, Rpc.STATUS, this::onStatus);
      return;
    }
    // This request needs no login, so an address of another cluster does not get the token.
    send(
        member,
        Rpc.AUTH_STATUS,
        exchange -> {
          onAuthStatus(exchange);
          if (exchange.failure == null && member.isVerified) {
            send(member, Rpc.STATUS, this::onStatus);
          } else {
            waitingFor.remove(member);
          }
        });
  }

  private void onAuthStatus(Exchange exchange) {
    if (exchange.failure == null) {
      identify(exchange.member, Rpc.parse(AuthStatusResponse.parser(), exchange.reply).getHeader());
    }
  }

  private void send(Member member, Rpc rpc, Consumer<Exchange> onEnd) {
    dispatcher.sendOnce(member, member.connection, rpc, new byte[0], TIMEOUT_US, onEnd);
  }

  private void onStatus(Exchange exchange) {
    Member member = exchange.member;
    waitingFor.remove(member);
    if (exchange.failure == null) {
      long tookUs = Time.nowUs() - exchange.startedUs;
      member.roundTripUs = member.roundTripUs == 0 ? tookUs : Math.min(member.roundTripUs, tookUs);
      noteStatus(member, Rpc.parse(StatusResponse.parser(), exchange.reply));
    } else if (!member.isSeed && refusesToken(exchange.failure)) {
      // The address may have passed to another cluster, which refuses every token.
      send(member, Rpc.AUTH_STATUS, this::onAuthStatus);
      return;
    } else if (!exchange.failure.isRefusal()) {
      return;
    }
    if (needsList && member.isCandidate() && !member.isSilent) {
      needsList = false;
      send(member, Rpc.MEMBER_LIST, this::onMemberList);
    }
  }

  // The errors of etcd have only a code.
  private static boolean refusesToken(Failure failure) {
    return failure.retry() == Retry.AFTER_LOGIN
        || failure.status().getCode() == Status.Code.UNAUTHENTICATED;
  }

  private void noteStatus(Member member, StatusResponse status) {
    identify(member, status.getHeader());
    member.isLearner = status.getIsLearner();
    member.leaderlessUs = status.getLeader() == 0 ? Time.nowUs() : 0;
    // If members name different leaders, the one with the higher term is right.
    if (member.isCandidate()
        && !member.isSilent
        && status.getLeader() != 0
        && status.getRaftTerm() >= term) {
      if (members.leaderId != status.getLeader()) {
        LOG.debug("The leader is member {}", Long.toHexString(status.getLeader()));
      }
      term = status.getRaftTerm();
      members.leaderId = status.getLeader();
    }
  }

  private void identify(Member member, ResponseHeader header) {
    if (member.isSeed) {
      clusterId = header.getClusterId();
    }
    member.id = header.getMemberId();
    member.isVerified = header.getClusterId() == clusterId;
  }

  private void onMemberList(Exchange exchange) {
    if (exchange.failure != null) {
      needsList = true;
      return;
    }
    MemberListResponse list = Rpc.parse(MemberListResponse.parser(), exchange.reply);
    identify(exchange.member, list.getHeader());
    if (!exchange.member.isCandidate()) {
      return;
    }
    List<Endpoint> endpoints = new ArrayList<>();
    for (var member : list.getMembersList()) {
      for (String url : member.getClientURLsList()) {
        try {
          endpoints.add(Endpoint.parse(url, false));
        } catch (KeelException e) {
          LOG.debug("The client cannot use the address {} of a member", url);
        }
      }
    }
    members.setListed(endpoints);
    for (Member member : members.all()) {
      if (member.isListed && !member.isCandidate()) {
        requestStatus(member);
      }
    }
  }
}
