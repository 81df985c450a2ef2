// Leads a term: heartbeats, commits, health of the peers, and stepping down (Raft §5.3, §5.4;
// dissertation §6.2). replication.cc sends entries to the peers.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "raft/raft.h"

namespace keel::raft {

void Raft::BecomeLeader() {
  KEEL_CHECK(role_ == Role::kCandidate) << "only a candidate can become leader";
  trace_("becomes the leader of term ", term());
  role_ = Role::kLeader;
  leader_ = id();
  campaign_.ballots.clear();
  duties_due_ = now_ + options_.heartbeat_ms;
  quorum_check_due_ = now_ + options_.election_timeout_ms;
  round_ = 0;
  commit_at_tick_ = commit_;
  peers_.clear();
  tail_.bytes = 0;
  tail_.settled = std::min(commit_, durability_.index());
  for (Index i = tail_.settled.Next(); i <= log_.last().index; i = i.Next()) {
    if (log_.IsCached(i)) tail_.bytes += CostBytes(log_.At(i));
  }
  term_start_ = log_.last().index.Next();
  checked_ = {};
  OnConfigAppended();
  // Entries of older terms are committed only together with an entry of this term (Raft §5.4.2).
  AppendOwn(EntryKind::kNoop, Payload());
  Broadcast();
}

void Raft::LeaderTick() {
  duties_due_ = now_ + options_.heartbeat_ms;
  MaybeYield();
  if (role_ == Role::kLeader && now_ >= quorum_check_due_) CheckQuorum();
  if (role_ != Role::kLeader) return;
  if (now_ >= heartbeat_due_) Broadcast();
  for (Progress& peer : peers_) {
    const bool waits_for_snapshot = peer.flow.state == FlowState::kSnapshot;
    if (waits_for_snapshot && now_ >= peer.snapshot.requested_at + options_.snapshot_timeout_ms) {
      peer.BecomeProbe(peer.match.Next());
    }
    ProbeAgain(peer);
    AdvanceRebuild(peer);
  }
  ExpireTransfer();
  PromoteLearners();
  // A peer counts as caught up if it is less than a tick behind. Rounds for reads must not move
  // this mark, or no distant peer would reach it while clients write and read.
  commit_at_tick_ = commit_;
}

// Steps down if no majority replies. Such a leader may have been replaced without knowing it; it
// can commit nothing, and its heartbeats would only keep other members from campaigning (openraft
// 2080).
//
// A leader that hears from nobody may still be heard, so it names a successor, and the others need
// not wait for an election timeout. A leader that hears from some members is in a minority
// partition, where a campaign would only raise the term.
void Raft::CheckQuorum() {
  quorum_check_due_ = now_ + options_.election_timeout_ms;
  const VoteResult verdict = CountVotes(config(), [this](NodeId voter) {
    if (voter == id()) return Ballot::kYes;
    const Progress* peer = Peer(voter);
    return peer != nullptr && peer->liveness.is_active() ? Ballot::kYes : Ballot::kNo;
  });
  if (verdict != VoteResult::kWon && !KEEL_MUTANT(kNoCheckQuorum27)) {
    const bool is_deaf = std::none_of(peers_.begin(), peers_.end(), [](const Progress& peer) {
      return peer.liveness.is_active();
    });
    constexpr std::string_view kWhy = "it has not heard from a majority";
    return is_deaf ? Resign(kWhy) : StepDown(kWhy);
  }
  if (!ReachesMajority() && !KEEL_MUTANT(kLeadsWithoutProgress61)) {
    return Resign("its entries reach no majority");
  }
  for (Progress& peer : peers_) peer.NoteQuorumCheck();
}

// Returns whether the leader's entries arrive at a majority. Entries and heartbeats use different
// connections, so heartbeats may arrive while entries do not. The leader checks this only if it had
// entries to commit for a whole election timeout and committed none. Followers with slow disks do
// not make it resign, and neither do full ones alone, which would refuse any other leader too.
bool Raft::ReachesMajority() {
  const bool is_stuck = commit_ == checked_.commit && commit_ < checked_.last;
  checked_ = {.commit = commit_, .last = log_.last().index, .commit_before = checked_.commit};
  const auto is_cut_off = [this](const Progress& peer) {
    return config().IsVoter(peer.id) && peer.liveness.is_active() && !peer.status.is_full &&
           !peer.IsReached(log_.last().index);
  };
  if (!is_stuck || std::ranges::none_of(peers_, is_cut_off)) return true;
  return CountVotes(config(), [this](NodeId voter) {
           const Progress* peer = Peer(voter);
           const bool is_reached =
               voter == id() || (peer != nullptr && peer->IsReached(log_.last().index));
           return is_reached ? Ballot::kYes : Ballot::kNo;
         }) == VoteResult::kWon;
}

bool Raft::IsUnanswered(const Progress& peer) const {
  return peer.liveness.IsUnanswered(now_, options_.heartbeat_ms);
}

bool Raft::LacksMajority(NodeId even_with) const {
  return CountVotes(config(), [&](NodeId voter) {
           const Progress* peer = Peer(voter);
           const bool is_silent = peer != nullptr && voter != even_with && IsUnanswered(*peer);
           return is_silent ? Ballot::kNo : Ballot::kYes;
         }) != VoteResult::kWon;
}

// Sends a heartbeat to every peer. Each such round also confirms the reads that wait.
void Raft::Broadcast() {
  const DurationMs late_ms = now_ - std::min(now_, heartbeat_due_);
  for (Progress& peer : peers_) peer.liveness.NoteLeaderPause(late_ms);
  heartbeat_due_ = now_ + options_.heartbeat_ms;
  ++round_;
  reads_.BeginRound(round_);
  const Index majority = MajorityMatch();
  const bool lacks_majority = LacksMajority(/*even_with=*/NodeId());
  for (Progress& peer : peers_) {
    const Index known = KEEL_MUTANT(kCommitBeyondVerified6) ? commit_ : peer.match;
    HeartbeatRequest heartbeat{.commit = std::min(CommitFor(peer), known),
                               .round = round_,
                               .is_unanswered = IsUnanswered(peer) || lacks_majority,
                               .patience_ms = detector_.PatienceMs()};
    peer.repair.FillHeartbeat(term_start_, majority, &heartbeat);
    peer.liveness.NoteHeartbeatSent(now_, options_.heartbeat_ms);
    Send(peer.id, heartbeat);
  }
  ConfirmRounds();
}

void Raft::OnHeartbeatReply(const Message& message, const HeartbeatReply& reply) {
  Progress* peer = Peer(message.from);
  if (role_ != Role::kLeader || peer == nullptr) return;
  if (reply.round == kNoRound || reply.round > round_) return;
  if (!NoteHealth(*peer, reply.boot, reply.health)) return;
  peer->NoteStatus(reply, now_);
  if (peer->IsWhole()) ConfirmRounds();
  // The peer may have installed the snapshot and restarted before it could reply.
  const Index held = std::min(reply.commit, commit_);
  const Index base = log_.base().index;
  if (peer->flow.state == FlowState::kProbe && peer->flow.next <= base && held >= base) {
    peer->BecomeProbe(held.Next());
    peer->flow.probing = peer->flow.timer.is_running();
  }
  // The peer is installing the snapshot. Another one would not help, however long that takes.
  if (peer->snapshot.IsCoveredBy(held) && !reply.is_disk_idle) {
    peer->snapshot.requested_at = now_;
  }
  peer->flow.NoteHeartbeatReply(now_);
  ProbeAgain(*peer);
  // If there are entries to send, the peer gets those. Otherwise the peer may still lack entries,
  // or not know that its entries are committed; an empty append finds out which, and sends the
  // commit index.
  const bool has_all = peer->match == log_.last().index;
  const bool is_unaware = reply.commit < std::min(CommitFor(*peer), peer->match);
  const bool has_more = peer->flow.next <= log_.last().index;
  const bool should_ask = (!has_all && !has_more) || is_unaware;
  if (should_ask && !peer->flow.timer.is_running() && IsSendable(*peer))
    SendAppend(*peer, /*with_entries=*/false);
}

// Records the health that a reply reports. Returns false if the reply comes from an earlier boot of
// the peer and is therefore obsolete.
bool Raft::NoteHealth(Progress& peer, BootId boot, Health reported) {
  if (boot < peer.repair.boot()) return false;
  const bool is_new_boot = boot > peer.repair.boot();
  const bool was_whole = peer.IsWhole();
  if (is_new_boot) peer.NoteRestart(boot);
  peer.liveness.NoteReply(now_, options_.election_timeout_ms);
  peer.repair.NoteReportedHealth(reported, is_new_boot);
  // Entries that the peer acknowledged while it did not count are counted from now on.
  commit_may_move_ |= peer.IsWhole() && !was_whole;
  if (!peer.IsWhole() && (was_whole || is_new_boot)) {
    const bool is_empty = peer.repair.health() == Health::kEmpty;
    trace_("finds that ", peer.id, is_empty ? " has an empty disk" : " is damaged");
    peer.BeginRepair(log_.last().index);
    if (is_empty && config().IsVoter(peer.id)) {
      out_->notices.push_back({NoticeKind::kPeerWiped, peer.id});
    }
  }
  return true;
}

// Returns the index up to which every majority has durable entries. The leader's own log counts as
// far as its own disk has confirmed it.
Index Raft::MajorityMatch() const {
  const Index own = KEEL_MUTANT(kAckBeforeFsync3) ? log_.last().index : durability_.index();
  const auto match_of = [&](NodeId voter) -> uint64_t {
    if (voter == id()) return own.value();
    if (KEEL_MUTANT(kLeaderOutsideCounts16) && !config().IsVoter(id()) && voter == peers_.back().id)
      return own.value();
    const Progress* peer = Peer(voter);
    return peer == nullptr ? 0 : peer->CountedMatch().value();
  };
  if (KEEL_MUTANT(kCanary)) return durability_.index();
  if (KEEL_MUTANT(kIgnoresUncommittedConfig14) && configs_.current_index() < term_start_)
    return Index(MajorityValue(*configs_.At(commit_), match_of));
  return Index(MajorityValue(config(), match_of));
}

void Raft::MaybeCommit() {
  if (!commit_may_move_) return;
  commit_may_move_ = false;
  const Index majority = MajorityMatch();
  if (majority <= commit_) return;
  // The leader commits only entries of its own term by counting replicas (Raft §5.4.2, Figure 8).
  if (log_.TermAt(majority) != term() && !KEEL_MUTANT(kCommitsOldTerm7)) return;
  CommitTo(majority);
}

void Raft::OnPropose(const Propose& propose) {
  ProposalResult result{.batch = propose.batch, .first = log_.last().index.Next(), .term = term()};
  for (const Payload& payload : propose.payloads) {
    result.refusal = CheckProposal(payload);
    if (result.refusal != ProposalRefusal::kNone) break;
    AppendOwn(EntryKind::kCommand, payload);
    ++result.accepted;
  }
  if (result.refusal != ProposalRefusal::kNone) {
    trace_("refuses a proposal: ", ToString(result.refusal));
  }
  out_->proposals.push_back(result);
}

ProposalRefusal Raft::CheckProposal(const Payload& payload) const {
  if (payload.size() > options_.entry_bytes_max && !KEEL_MUTANT(kTooLargeTaken50)) {
    return ProposalRefusal::kTooLarge;
  }
  if (role_ != Role::kLeader) return ProposalRefusal::kNotLeader;
  if (transfer_.has_value() || !config().IsVoter(id())) return ProposalRefusal::kTransferring;
  const size_t cost = payload.size() + kEntryOverheadBytes;
  if (tail_.bytes + cost > options_.uncommitted_bytes_max) {
    return ProposalRefusal::kUncommittedFull;
  }
  if (apply_.unapplied_bytes >= options_.unapplied_bytes_max) return ProposalRefusal::kApplyBacklog;
  return ProposalRefusal::kNone;
}

void Raft::AppendOwn(EntryKind kind, Payload payload) {
  Entry entry{term(), log_.last().index.Next(), kind, std::move(payload)};
  tail_.bytes += CostBytes(entry);
  log_.Append(std::move(entry));
  commit_may_move_ = true;
}

// Steps down and tells the best successor to campaign at once, so that nobody waits for an election
// timeout.
void Raft::Resign(std::string_view why) {
  const NodeId successor = BestSuccessor();
  if (!successor.IsNone()) Send(successor, TimeoutNow{});
  StepDown(why);
}

void Raft::StepDown(std::string_view why) { BecomeFollower(term(), NodeId(), why); }

void Raft::AbandonLeadership() {
  read_scratch_.clear();
  reads_.TakeAll(&read_scratch_);
  std::move(held_.reads.begin(), held_.reads.end(), std::back_inserter(read_scratch_));
  held_.reads.clear();
  held_.count = 0;
  for (const PendingReads& reads : read_scratch_) RefuseReads(reads, ReadRefusal::kLeaderChanged);
  peers_.clear();
  transfer_.reset();
  tail_.bytes = 0;
  resign_at_finish_ = false;
}

Progress* Raft::Peer(NodeId peer_id) {
  return const_cast<Progress*>(std::as_const(*this).Peer(peer_id));
}

const Progress* Raft::Peer(NodeId peer_id) const {
  const auto at =
      std::lower_bound(peers_.begin(), peers_.end(), peer_id,
                       [](const Progress& peer, NodeId wanted) { return peer.id < wanted; });
  return at != peers_.end() && at->id == peer_id ? &*at : nullptr;
}

}  // namespace keel::raft
