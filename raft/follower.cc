// Handles the leader's messages on a follower (Raft §5.3, §7), and repairs a damaged member.
#include <algorithm>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "raft/raft.h"

namespace keel::raft {

// Returns false if the sender cannot be the leader of this term. The caller then drops the message.
bool Raft::AcceptLeader(const Message& message) {
  if (role_ == Role::kLeader) {
    Drop(message, "this member is the leader of the term");
    return false;
  }
  if (!leader_.IsNone() && leader_ != message.from) {
    Drop(message, "the term has another leader");
    return false;
  }
  // A leader that gets no replies can commit nothing, so it must not delay or end a pre-vote.
  if (!detector_.OnLeaderMessage(message)) return true;
  if (role_ != Role::kFollower || leader_ != message.from) {
    BecomeFollower(term(), message.from, "the term has a leader");
    trace_("follows leader ", message.from);
  }
  fast_election_ = {};
  ResetElectionTimer();
  return true;
}

void Raft::OnAppend(const Message& message, const AppendRequest& append) {
  if (!AcceptLeader(message)) return;
  const Index last_sent = append.prev.index + append.entries.size();
  const bool wants_reply =
      KEEL_MUTANT(kSkipsAcknowledgement68) ? !append.entries.empty() : !append.is_commit_notice;
  if (last_sent <= commit_) {
    // All of these entries are committed here, so they equal the leader's log (leader
    // completeness).
    Verify(commit_);
    if (wants_reply) Acknowledge(message.from, commit_, /*entries_came=*/true);
    return;
  }
  if (append.prev.index >= commit_ && !log_.Matches(append.prev)) {
    return Refuse(message.from, append.prev);
  }
  if (!AcceptEntries(append)) return Drop(message, "it conflicts with committed entries");
  Verify(last_sent);
  CommitTo(
      std::min(append.commit, KEEL_MUTANT(kCommitBeyondVerified6) ? log_.last().index : verified_));
  const Index match = KEEL_MUTANT(kSuccessThenTruncated8) ? log_.last().index : last_sent;
  if (wants_reply) Acknowledge(message.from, match, !append.entries.empty());
}

// Appends the new entries. Truncates the log only at an entry that differs, so that a delayed
// append does not undo a later one. Returns false if the append would truncate committed or
// verified entries.
bool Raft::AcceptEntries(const AppendRequest& append) {
  // The payloads of a message may share one buffer. If the log keeps only some of them, it takes
  // copies, so that a small entry does not hold memory that no limit counts.
  bool keeps_all = true;
  for (const Entry& entry : append.entries) {
    if (entry.index <= commit_) {
      if (entry.index >= log_.base().index && !log_.Matches({entry.index, entry.term}))
        return false;
      keeps_all = false;
      continue;
    }
    if (KEEL_MUTANT(kDelayedAppendTruncates10) && entry.index < log_.last().index)
      TruncateLog(entry.index.Next());
    if (entry.index <= log_.last().index) {
      if (log_.Matches({entry.index, entry.term})) {
        keeps_all = false;
        continue;
      }
      if (entry.index <= verified_) return false;
      TruncateLog(entry.index);
    }
    std::shared_ptr<const Config> members;
    if (entry.kind == EntryKind::kConfig) {
      members = Config::Decode(entry.payload.view()).config;
      if (HasForgottenItsVote(*members)) return false;
    }
    Entry kept = entry;
    if (!keeps_all) kept.payload = Payload::Of(std::string(entry.payload.view()));
    log_.Append(std::move(kept));
    if (members != nullptr) {
      configs_.Append(entry.index, std::move(members));
      trace_("uses the config ", config(), " of entry ", entry.index);
    }
  }
  return true;
}

void Raft::Refuse(NodeId to, const Position& prev) {
  const Index below = std::min(prev.index.Prev(), log_.last().index);
  const Position hint = log_.LastAtOrBelow(below, prev.term);
  trace_("refuses entries after ", prev, ": its log may match at ", hint);
  Send(to,
       AppendReply{.health = health(), .boot = options_.boot, .refused = prev.index, .hint = hint});
}

void Raft::Acknowledge(NodeId to, Index match, bool entries_came) {
  const AppendReply reply{
      .success = true, .health = health(), .boot = options_.boot, .match = match};
  // An empty append also confirms all entries before it, so its reply waits for the disk too
  // (yugabyte 32875).
  if (KEEL_MUTANT(kEmptyAppendAcks4) && !entries_came) return Send(to, reply);
  // A reply that acknowledges at least this index already waits for the disk. Without this check,
  // each retry of the leader would queue another reply behind a stuck disk.
  const bool is_promised = durability_.IsInFlight(pending_reply_.after) &&
                           pending_reply_.to == to && pending_reply_.match >= match &&
                           health() == Health::kWhole;
  if (is_promised) return;
  SendAfterPersist(to, reply);
}

void Raft::OnHeartbeat(const Message& message, const HeartbeatRequest& heartbeat) {
  if (!AcceptLeader(message)) return;
  CommitTo(std::min(heartbeat.commit,
                    KEEL_MUTANT(kCommitBeyondVerified6) ? log_.last().index : verified_));
  if (!damaged_ && heartbeat.damaged_boot == options_.boot) {
    damaged_ = true;
    trace_("finds that its log has lost entries");
    out_->notices.push_back({NoticeKind::kDamaged, id()});
  }
  if (KEEL_MUTANT(kRepairEndsEarly)) damaged_ = false;
  if (damaged_ && heartbeat.healed_boot == options_.boot) {
    heal_from_ = heartbeat.healed_from;
    MaybeHeal();
  }
  Send(message.from,
       HeartbeatReply{.round = heartbeat.round,
                      .health = health(),
                      .boot = options_.boot,
                      .commit = commit_,
                      .received = verified_,
                      .applied = applied_,
                      .is_disk_idle = durability_.IsIdle() && log_.last().index < unsaved_from_,
                      .disk_ms = std::max(durability_.slowest_ms(), durability_.WaitingMs(now_)),
                      .state_health = state_health_,
                      .is_degraded = is_degraded_});
}

void Raft::OnInstallSnapshot(const Message& message, const InstallSnapshot& install) {
  if (!AcceptLeader(message)) return;
  const Position& last = install.meta.last;
  if (HasForgottenItsVote(*install.meta.config)) return Drop(message, "it lost its directory");
  if (KEEL_MUTANT(kTwoQuickSnapshots35) && IsInstalling())
    return Acknowledge(message.from, last.index, /*entries_came=*/true);
  const bool is_saved = last.index < unsaved_from_;
  // The new state must not be older than the one that clients may have seen.
  const bool is_recent = last.index >= delivered_ || KEEL_MUTANT(kRebuildGoesBack);
  if (!IsStateIntact() && is_saved && is_recent && log_.Matches(last)) {
    // The log is intact and has been acknowledged, so only the entries that the snapshot covers are
    // dropped.
    log_.CompactTo(last.index);
    configs_.CompactTo(last.index);
    unsaved_from_ = std::max(unsaved_from_, last.index.Next());
    return ReplaceState(message.from, install.meta, /*keeps_log=*/true);
  }
  const bool is_old = last.index <= commit_ && !KEEL_MUTANT(kOldSnapshot37);
  if (is_old || HasSnapshotEnd(last)) {
    // The log already has every entry of the snapshot; the follower only learns that they are
    // committed.
    trace_("already has all entries of the snapshot up to ", last);
    Verify(last.index);
    CommitTo(last.index);
    return Acknowledge(message.from, std::max(last.index, commit_), /*entries_came=*/true);
  }
  // The log differs from the snapshot at its last entry, so no later entry may stay in the log
  // (hashicorp/raft 704).
  log_.Reset(last);
  configs_ = ConfigHistory(last.index, install.meta.config);
  durability_.Reset();
  unsaved_from_ = last.index.Next();
  TruncatePendingReplies(unsaved_from_);
  ReplaceState(message.from, install.meta, /*keeps_log=*/false);
}

// Returns whether this member had a directory before and lost it. A new voter joins as a learner
// and is promoted once it has the log. So a member without data that is listed as a voter may have
// voted before, and a late message must not make it look healthy.
bool Raft::HasForgottenItsVote(const Config& members) const {
  return health() == Health::kEmpty && members.IsVoter(id());
}

bool Raft::HasSnapshotEnd(const Position& last) const {
  if (KEEL_MUTANT(kKeepsConflict36)) return log_.TermAt(last.index).has_value();
  if (KEEL_MUTANT(kOldSnapshot37) && last.index <= commit_) return false;
  return log_.Matches(last);
}

void Raft::ReplaceState(NodeId leader, const SnapshotMeta& meta, bool keeps_log) {
  trace_("installs the snapshot up to ", meta.last);
  install_.unsaved = meta;
  install_.keeps_log = keeps_log;
  commit_ = keeps_log ? std::max(commit_, meta.last.index) : meta.last.index;
  delivered_ = applied_ = meta.last.index;
  apply_.unapplied.clear();
  apply_.unapplied_bytes = 0;
  out_->committed.clear();  // the snapshot replaces entries delivered in this step
  apply_.fetching = false;
  apply_.fetch_not_before = Instant();
  verified_ = keeps_log ? std::max(verified_, meta.last.index) : meta.last.index;
  state_health_ = StateHealth::kIntact;
  if (configs_.current_index() <= commit_) OnConfigCommitted();
  // The snapshot counts once it is durable, not when it is accepted.
  Acknowledge(leader, meta.last.index, /*entries_came=*/true);
}

void Raft::Verify(Index index) {
  if (index <= verified_) return;
  verified_ = index;
  MaybeHeal();
}

// Marks a damaged member as healthy once its disk holds every entry up to the index that the leader
// announced.
void Raft::MaybeHeal() {
  if (!damaged_ || heal_from_.IsNone()) return;
  if (verified_ < heal_from_ || durability_.index() < heal_from_) return;
  damaged_ = false;
  trace_("is repaired: it has all entries up to ", heal_from_);
  out_->notices.push_back({NoticeKind::kHealed, id()});
}

}  // namespace keel::raft
