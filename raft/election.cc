// Elects leaders: pre-votes, votes, stickiness and priorities (Raft §5.2, §5.4.1; dissertation
// §4.2.3, §9.6).
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "raft/raft.h"

namespace keel::raft {

namespace {

constexpr std::string_view kLogIsBehind = "the log is not up to date";
// In a fast election, a member gives a pre-vote at least this many campaign gaps to be answered,
// and another candidate twice as many to win.
constexpr DurationMs kReplyGaps = 10;
// No member waits more election timeouts than this between two campaigns.
constexpr DurationMs kCampaignTimeoutsMax = 4;

}  // namespace

void Raft::ResetElectionTimer() {
  const DurationMs timeout_ms = detector_.ElectionTimeoutMs();
  const DurationMs spread_ms = prng_.Below(timeout_ms);
  election_due_ = now_ + timeout_ms + spread_ms + PriorityRank() * timeout_ms / 2;
}

void Raft::CheckLeader() {
  if (!detector_.IsOverdue()) return;
  trace_("suspects the leader, which has been silent for ", now_ - detector_.heard_at(), " ms");
  SuspectLeader();
}

void Raft::SuspectLeader() {
  detector_.Suspect();
  DropForwardedReads(ReadRefusal::kLeaderChanged);
  BeginFastElection();
}

bool Raft::HadLeaderLately() const {
  const Instant heard_at = detector_.heard_at();
  return !leader().IsNone() ||
         (!heard_at.IsNone() && now_ < heard_at + options_.election_timeout_ms);
}

bool Raft::IsCutOff() const {
  const DurationMs timeout_ms = options_.election_timeout_ms;
  return !HadLeaderLately() && campaign_.last_refused_at > detector_.heard_at() &&
         now_ >= campaign_.first_refused_at + timeout_ms &&
         now_ < campaign_.last_refused_at + kCampaignTimeoutsMax * timeout_ms;
}

// Called when there is probably no leader: this member suspects it, or has just started. The voters
// take turns by priority and id, so that the first one need not wait. Members suspect a leader at
// slightly different times, so a higher priority gets a longer head start. A member with a
// damaged state comes after all others.
void Raft::BeginFastElection() {
  const Member* self = config().Find(id());
  if (self == nullptr || !MayCampaign()) return;
  const auto is_ahead = [&](const Member& other) {
    if (!other.IsVoter() || other.id == leader_) return false;
    return other.priority != self->priority ? other.priority > self->priority : other.id < id();
  };
  const auto turn = static_cast<DurationMs>(std::ranges::count_if(config().members(), is_ahead));
  fast_election_ = {.since = now_, .until = now_ + options_.election_timeout_ms};
  const bool is_outranked = std::ranges::any_of(config().members(), [&](const Member& other) {
    return is_ahead(other) && other.priority > self->priority;
  });
  const DurationMs rank = !IsStateIntact() ? 3 : (is_outranked ? 1 : 0);
  election_due_ = now_ + 1 + (turn + rank * kReplyGaps) * options_.campaign_gap_ms;
}

// A pre-vote changes no state, so a member may soon try again. Replies to the earlier one then no
// longer count, so the callers' delays grow until they exceed any round trip.
void Raft::RepeatPreVoteWithin(DurationMs delay_ms) {
  if (IsElectionFast()) election_due_ = std::min(election_due_, now_ + delay_ms);
}

// The delays between the campaigns of a fast election may be shorter than the write of a vote. Two
// members that win the pre-vote would split the votes, and the term would end without a leader. So
// a member that grants a pre-vote waits for the other candidate; if two grant each other's, the one
// with the lower id waits. A follower waits only once, because in a partial partition the other
// candidate may never win.
void Raft::YieldTo(NodeId other) {
  if (std::exchange(fast_election_.has_yielded, true) && role_ != Role::kPreCandidate) return;
  if (role_ == Role::kPreCandidate) {
    if (other < id()) return;
    BecomeFollower(term(), NodeId(), "a candidate with a higher id campaigns at the same time");
  }
  const DurationMs reply_ms = kReplyGaps * options_.campaign_gap_ms;
  election_due_ =
      now_ + 2 * (reply_ms + DiskMs()) + (now_ - fast_election_.since) + prng_.Below(reply_ms + 1);
}

bool Raft::MayCampaign() const {
  if (removed_ || state_lost() || health() != Health::kWhole) return false;
  if (IsDiskStalled() || IsApplyStalled()) return false;
  if (term().value() >= kOrdinalMax) return false;  // only a faulty peer can have sent such a term
  const Member* self = config().Find(id());
  if (KEEL_MUTANT(kRemovedLeaderWedges20) && self != nullptr && !self->votes) return false;
  // While this member does not know that its own removal is committed, its log may be the only one
  // that can win an election. It may campaign until then (dissertation §4.2.2).
  const bool is_leaving = self == nullptr || !self->IsVoter();
  if (is_leaving && configs_.current_index() > commit_) {
    self = configs_.At(configs_.current_index().Prev())->Find(id());
  }
  return self != nullptr && self->IsVoter();
}

// Returns how many priority levels are above this member's own. Each level makes it wait longer
// before it campaigns. A damaged state is below every priority.
uint32_t Raft::PriorityRank() const {
  constexpr uint32_t kRankMax = 3;
  if (!IsStateIntact()) return kRankMax + 1;
  const Member* self = config().Find(id());
  if (self == nullptr) return 0;
  std::vector<uint32_t> above;
  for (const Member& member : config().members()) {
    if (member.IsVoter() && member.priority > self->priority) above.push_back(member.priority);
  }
  if (above.empty()) return 0;
  std::sort(above.begin(), above.end());
  const auto distinct = std::unique(above.begin(), above.end()) - above.begin();
  return std::min(static_cast<uint32_t>(distinct), kRankMax);
}

void Raft::OnElectionTimeout() {
  // The vote requests are not sent before the candidate's own vote is durable, so the timeout
  // starts again.
  const bool is_saving = role_ == Role::kCandidate && durability_.vote() != vote_;
  if (is_saving && !IsDiskStalled()) return ResetElectionTimer();
  if (!MayCampaign()) {
    if (role_ != Role::kFollower) BecomeFollower(term(), NodeId(), "it may no longer campaign");
    ResetElectionTimer();
    return;
  }
  StartPreVote(detector_.suspects() ? "it suspects the leader" : "it has not heard from a leader");
}

void Raft::StartPreVote(std::string_view why) {
  trace_("requests pre-votes for term ", term().Next(), ": ", why);
  role_ = Role::kPreCandidate;
  leader_ = NodeId();
  DropForwardedReads(ReadRefusal::kLeaderChanged);
  RequestVotes(/*pre=*/true, /*forced=*/false);
}

void Raft::StartElection(bool forced) {
  KEEL_CHECK(term().value() < kOrdinalMax) << "the term has reached its largest value";
  SetVote({term().Next(), id()});
  trace_("requests votes for term ", term());
  role_ = Role::kCandidate;
  leader_ = NodeId();
  detector_.StopWatching();
  campaign_.last_refused_at = Instant();
  DropForwardedReads(ReadRefusal::kLeaderChanged);
  RequestVotes(/*pre=*/false, forced);
}

void Raft::RequestVotes(bool pre, bool forced) {
  if (!KEEL_MUTANT(kOldPreVotes26) || !pre) campaign_.ballots.clear();
  ++campaign_.round;
  verified_ = commit_;
  heal_from_ = Index();
  ResetElectionTimer();
  if (pre) {
    RepeatPreVoteWithin(kReplyGaps * options_.campaign_gap_ms + (now_ - fast_election_.since));
  }
  const VoteRequest request{.pre = pre,
                            .forced = forced,
                            .for_term = pre ? term().Next() : term(),
                            .round = campaign_.round,
                            .last = log_.last()};
  for (const Member& member : config().members()) {
    if (!member.IsVoter() || member.id == id()) continue;
    // A vote request implies that the candidate has voted for itself. If it were sent before that
    // vote is durable, the candidate could crash and then campaign in the same term with another
    // log.
    const bool promises = !pre && !KEEL_MUTANT(kVoteRequestEarly53);
    promises ? SendAfterPersist(member.id, request) : Send(member.id, request);
  }
  // A pre-vote needs no durable vote. In a real election the candidate's own vote counts once it is
  // durable.
  if (pre || KEEL_MUTANT(kVoteRequestEarly53)) RecordBallot(id(), true);
  CountBallots();
}

void Raft::OnVoteRequest(const Message& message, const VoteRequest& request) {
  const std::string_view objection = CheckVoteRequest(message, request);
  const bool removed = IsRemovedForGood(message.from);
  const VoteReply reply{.pre = request.pre,
                        .granted = objection.empty(),
                        .removed = removed,
                        .for_term = request.for_term,
                        .round = request.round,
                        .has_leader = IsSticky(message.from)};
  if (!objection.empty()) {
    trace_("refuses ", message.from, request.pre ? " a pre-vote" : " a vote", " for term ",
           request.for_term, ": ", objection);
  }
  if (request.pre) {
    if (KEEL_MUTANT(kPreVoteDeadlock25) && request.for_term <= term()) return;
    if (reply.granted && IsElectionFast()) YieldTo(message.from);
    // The sender has probably just started, and its clients wait until it knows the leader.
    if (role_ == Role::kLeader && Peer(message.from) != nullptr) {
      heartbeat_due_ = std::min(heartbeat_due_, now_ + 1);
    }
    // The sender may have been down or sticky when this member asked it, and would now agree.
    if (objection == kLogIsBehind && role_ == Role::kPreCandidate) {
      RepeatPreVoteWithin(options_.campaign_gap_ms);
    }
    return Send(message.from, reply);
  }
  // A member that ignores a candidate does not adopt its term either; this protects a working
  // leader.
  const bool is_heard =
      request.forced || !IsSticky(message.from) || KEEL_MUTANT(kRemovedDisrupts21);
  if (request.for_term > term() && !removed && is_heard) {
    BecomeFollower(request.for_term, NodeId(), "a candidate requests its vote");
  }
  if (!reply.granted) return Send(message.from, reply);
  trace_("votes for ", message.from, " in term ", request.for_term);
  SetVote({request.for_term, message.from});
  ResetElectionTimer();
  // gives the vote time to arrive and the new leader time to send a heartbeat
  election_due_ = election_due_ + 2 * DiskMs();
  SendAfterPersist(message.from, reply);
}

// Returns the reason to refuse the vote, or an empty text to grant it.
std::string_view Raft::CheckVoteRequest(const Message& message, const VoteRequest& request) const {
  if (IsRemovedForGood(message.from)) return "it was removed from the cluster";
  const bool ignores_damage = KEEL_MUTANT(kDamagedMemberVotes) && damaged_;
  if (health() != Health::kWhole && !ignores_damage) return "this member has lost data";
  if (request.for_term < term()) return "the term has passed";
  if (request.pre && request.for_term == term()) return "the term has already begun";
  if (!request.forced && IsSticky(message.from) && !KEEL_MUTANT(kRemovedDisrupts21)) {
    return "a leader is active";
  }
  if (!request.pre && request.for_term == term()) {
    if (role_ == Role::kLeader) return "this member is the leader of the term";
    if (!vote_.candidate.IsNone() && vote_.candidate != message.from) return "it has voted";
    if (!leader_.IsNone()) return "the term has a leader";
  }
  if (!IsAtLeastAsUpToDate(request.last, log_.last())) return kLogIsBehind;
  return "";
}

// Returns whether this member must not help to replace the leader, because a leader is active.
bool Raft::IsSticky(NodeId candidate) const {
  // In a bridge, the only majority may consist of the candidate's neighbours and the old leader.
  if (role_ == Role::kLeader) return !LacksMajority(/*even_with=*/candidate);
  return !leader().IsNone() && now_ < detector_.heard_at() + options_.election_timeout_ms;
}

bool Raft::IsRemovedForGood(NodeId candidate) const {
  if (KEEL_MUTANT(kRemovedDisrupts21)) return false;
  return config().WasRemoved(candidate) && configs_.At(commit_)->WasRemoved(candidate);
}

void Raft::OnVoteReply(const Message& message, const VoteReply& reply) {
  const Role asking = reply.pre ? Role::kPreCandidate : Role::kCandidate;
  if (role_ != asking) return;
  if (reply.for_term != (reply.pre ? term().Next() : term())) return;
  if (reply.round != campaign_.round && !KEEL_MUTANT(kOldPreVotes26)) return;
  if (reply.removed) return OnRemoved();
  if (reply.has_leader) NoteLeaderElsewhere();
  RecordBallot(message.from, reply.granted);
  CountBallots();
  // The voter may suspect the leader a little later.
  if (reply.pre && !reply.granted) RepeatPreVoteWithin(1 + (now_ - fast_election_.since));
}

void Raft::NoteLeaderElsewhere() {
  const Instant last = std::exchange(campaign_.last_refused_at, now_);
  const bool continues = last > detector_.heard_at() &&
                         now_ < last + kCampaignTimeoutsMax * options_.election_timeout_ms;
  if (!continues) campaign_.first_refused_at = now_;
}

void Raft::RecordBallot(NodeId voter, bool granted) {
  if (KEEL_MUTANT(kJointNoSelfVote17) && voter == id() && config().IsJoint()) return;
  for (const RecordedBallot& ballot : campaign_.ballots) {
    if (ballot.voter == voter) return;
  }
  campaign_.ballots.push_back({voter, granted});
}

void Raft::CountBallots() {
  // Elections and commits use the same config, the last one in the log.
  const Config& voters = KEEL_MUTANT(kConfigAtApply13)
                             ? *configs_.At(std::max(applied_, log_.base().index))
                             : config();
  const VoteResult verdict = CountVotes(voters, [this](NodeId voter) {
    for (const RecordedBallot& ballot : campaign_.ballots) {
      if (ballot.voter == voter) return ballot.granted ? Ballot::kYes : Ballot::kNo;
    }
    return Ballot::kMissing;
  });
  if (verdict == VoteResult::kLost) {
    BecomeFollower(term(), NodeId(), "the campaign is lost");
    ResetElectionTimer();
  } else if (verdict == VoteResult::kWon && role_ == Role::kPreCandidate) {
    StartElection(/*forced=*/false);
  } else if (verdict == VoteResult::kWon && role_ == Role::kCandidate) {
    BecomeLeader();
  }
}

void Raft::OnRemoved() {
  if (removed_) return;
  removed_ = true;
  trace_("finds that it was removed from the cluster");
  out_->notices.push_back({NoticeKind::kRemoved, id()});
  if (role_ != Role::kFollower) BecomeFollower(term(), NodeId(), "it was removed");
}

}  // namespace keel::raft
