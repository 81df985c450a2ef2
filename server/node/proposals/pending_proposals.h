// The proposals that this node has received and not yet answered. Each gets exactly one outcome.
//
//   held       not submitted yet, because there is no leader
//   proposed   given to this node's own core, or forwarded to the leader, once
//   in log     at a known index and term
//
// A held proposal is in no log, so it can be dropped safely. A proposed one ends when this node
// applies its entry, whoever leads then. It is held again, under a new sequence number, only after
// a proof that it can never be applied (pitfall 58). There are three: the leader has refused it,
// this node has applied another entry at its index, or this node has applied an entry of a later
// term. The last one holds because a leader accepts a proposal only in the term in which it was
// submitted.
//
// When its leader is lost, a proposal has a limited time for that, and is Unknown afterwards.
//
// Every callback is called exactly once, from within a method of this class. A proposal that is
// applied after it was reported as Unknown is only counted. The class belongs to the node role.
#pragma once

#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

#include "base/ring.h"
#include "raft/io.h"
#include "raft/types.h"
#include "server/node/messages/envelope.h"
#include "server/node/messages/outcome.h"
#include "server/node/messages/peer_message.h"
#include "server/node/messages/proposal.h"

namespace keel::node {

class PendingProposals {
 public:
  struct Options {
    NodeId self;
    raft::BootId boot;
    size_t proposals_bytes_max = 0;
    size_t proposals_max = 0;
    uint64_t leader_timeout_ms = 0;
    uint64_t settle_ms = 0;
    uint64_t election_timeout_ms = 0;
    uint64_t proposal_timeout_ms = 0;
  };
  explicit PendingProposals(const Options& options) : options_(options) {}

  // Holds the proposal, or drops it if a limit is reached.
  void Add(Proposal proposal, uint64_t now_ms);

  // Takes the oldest held proposals, at least one and more up to the size limit, and marks them as
  // submitted to `leader`, which may be this node.
  struct Leader {
    NodeId id;
    Term term;
  };
  [[nodiscard]] std::vector<Forward::Item> Take(const Leader& leader, size_t size_bytes_max,
                                                uint64_t now_ms);
  [[nodiscard]] bool HasHeld() const { return held_count_ > 0; }
  [[nodiscard]] size_t held() const { return held_count_; }

  // Called with the replies of the leader.
  void OnAppended(uint64_t sequence, const raft::Position& position);
  void Refused(uint64_t sequence, raft::ProposalRefusal refusal, uint64_t now_ms);
  void OnRejected(uint64_t sequence, Rejection rejection);
  // Holds the proposal again, because the leader has no room for it yet.
  void AwaitSpace(uint64_t sequence, uint64_t now_ms);

  // OnApplied() ends the proposal whose entry was applied. OnAppliedThrough() must be called after
  // it with the last applied entry. It holds the proposals again that can no longer be applied.
  void OnApplied(uint64_t sequence, Applied applied);
  void OnAppliedThrough(const raft::Position& last, uint64_t now_ms);
  // Must be called when a snapshot has replaced entries that may contain pending proposals.
  void OnSnapshotInstalled();

  // Must be called when `leader` has lost the leadership or the connection to it has broken.
  void OnLeaderLost(NodeId leader, UnknownReason reason, uint64_t now_ms);

  // Must be called while the state machine advances. The outcome of a committed proposal is certain
  // to come then, so its timeout starts again, however long it or an earlier command takes.
  void OnApplyProgress(Index commit, uint64_t now_ms);
  // Ends the proposals that have timed out.
  void Settle(uint64_t now_ms);
  // Ends the held proposals, because no leader is within reach.
  void DropHeld();
  // Ends all proposals because this node is shutting down. Later ones end at once.
  void Shutdown();

  [[nodiscard]] size_t size() const { return count_; }
  [[nodiscard]] size_t size_bytes() const { return size_bytes_; }
  [[nodiscard]] uint64_t late_count() const { return late_count_; }
  // Number of proposals that were Dropped or Unknown.
  [[nodiscard]] uint64_t failed_count() const { return failed_count_; }

  void CheckInvariants() const;

 private:
  // Approximate size of a table entry and its callback, in addition to the command.
  static constexpr size_t kOverheadBytes = 256;

  enum class Stage : uint8_t { kHeld, kProposed, kInLog };
  struct Entry {
    Proposal proposal;
    Stage stage = Stage::kHeld;
    uint64_t added_ms = 0;
    uint64_t submitted_ms = 0;
    uint64_t deadline_ms = 0;
    Leader leader;
    bool leader_lost = false;  // its leader has lost the leadership, as far as this node knows
    UnknownReason why = UnknownReason::kTimedOut;  // the reason to report if the deadline passes
    DropReason why_held = DropReason::kNoLeader;   // the same while it is held
  };

  [[nodiscard]] uint64_t next_sequence() const { return first_sequence_ + ring_.size(); }
  // Returns null if the proposal has ended. The result is valid until one is added or removed.
  [[nodiscard]] Entry* Find(uint64_t sequence);
  // Calls `visit(sequence, entry)` for each proposal, oldest first. It may end or add proposals.
  void ForEach(const auto& visit);
  void Hold(Entry&& entry);
  [[nodiscard]] Entry Remove(uint64_t sequence);
  void SetDeadline(Entry* entry, uint64_t deadline_ms);
  void Finish(uint64_t sequence, ProposalOutcome outcome);
  void HoldAgain(uint64_t sequence, DropReason reason, uint64_t now_ms);
  void HoldLostBefore(Term term, uint64_t now_ms);
  void NoteLost(Term term);

  const Options options_;
  // The proposals by sequence number; those that ended before an older one have no callback.
  Ring<Entry> ring_;
  uint64_t first_sequence_ = 1;
  uint64_t first_held_ = 1;  // all proposals from here on are held
  size_t count_ = 0;
  size_t held_count_ = 0;
  // Indexes with their sequence numbers, sorted. Several leaders in turn may have assigned the same
  // index to different proposals. Those that have ended are skipped.
  std::deque<std::pair<Index, uint64_t>> in_log_;
  uint64_t first_deadline_ms_ = UINT64_MAX;  // no proposal times out before this
  Term lost_term_;  // the earliest term of a lost leader that has proposals; none: there is none
  size_t size_bytes_ = 0;
  uint64_t late_count_ = 0;
  uint64_t failed_count_ = 0;
  bool stopped_ = false;
};

}  // namespace keel::node
