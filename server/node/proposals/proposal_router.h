// Brings each proposal to the leader's Raft core, and its outcome back to the proposer.
//
// Before each step, the node calls Submit(). On the leader, all proposals that wait then become one
// batch for the core. A follower forwards them to the leader instead. The leader treats its
// own proposals and forwarded ones alike: it checks them (CommandGate, SpaceAdmission), puts them
// into envelopes, and tells the proposer their indexes or why it has refused them.
// PendingProposals decides their outcomes.
//
// The node owns the router, and it belongs to the node role.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "kv/index/log_time.h"
#include "raft/raft.h"
#include "server/node/messages/proposal.h"
#include "server/node/messages/transport.h"
#include "server/node/proposals/command_gate.h"
#include "server/node/proposals/pending_proposals.h"
#include "server/node/proposals/space_admission.h"

namespace keel::node {

class ProposalRouter {
 public:
  struct Options {
    PendingProposals::Options pending;
    size_t forward_bytes_max = 0;
    const raft::Raft* core = nullptr;
    Transport* transport = nullptr;
    // The newest cluster version whose commands may enter the log.
    std::function<uint32_t()> cluster_version;
    std::function<kv::TimeStamp()> stamp;
    std::function<bool()> is_time_confirmed;
    std::function<bool()> awaits_second_voter;
    // A full member applies nothing, so it would never learn the outcome of a client's write.
    std::function<bool()> is_disk_full = [] { return false; };
  };
  explicit ProposalRouter(Options options)
      : options_(std::move(options)),
        pending_(options_.pending),
        space_({options_.pending.self, options_.pending.election_timeout_ms}) {}

  // ---- this member's proposals ----
  void Add(std::span<Proposal> proposals, uint64_t now_ms);
  // Returns whether Submit() has something to do, provided that there is a leader.
  [[nodiscard]] bool HasWaiting(uint64_t now_ms) const {
    return pending_.HasHeld() && now_ms >= paused_until_ms_;
  }
  // Forwards the proposals that wait or, on the leader, returns them for the core's next step.
  [[nodiscard]] std::optional<raft::Propose> Submit(uint64_t now_ms);
  void OnReply(const ForwardReply& reply, uint64_t now_ms);
  // `old_leader` may be none.
  void OnLeaderChanged(NodeId old_leader, uint64_t now_ms);
  // The node reports all other events, such as applied entries, directly to this object.
  [[nodiscard]] PendingProposals& pending() { return pending_; }
  [[nodiscard]] const PendingProposals& pending() const { return pending_; }

  // ---- proposals of other members ----
  // Returns those of the commands that may go to the core, and rejects the others.
  [[nodiscard]] std::optional<raft::Propose> Accept(NodeId from, const Forward& forward,
                                                    uint64_t now_ms);
  // Tells the sender that the core did not get any of these commands and never will.
  void RefuseForward(NodeId from, const Forward& forward);
  [[nodiscard]] SpaceAdmission& space() { return space_; }
  // Call it after SpaceAdmission::Update.
  void LowerOrphanedAlarm(uint64_t now_ms);

  // ---- the core ----
  // Must be called after each step.
  void OnStep();
  void OnResult(const raft::ProposalResult& result, uint64_t now_ms);

 private:
  // The proposals that the core got in one event.
  struct Batch {
    NodeId from;  // this member, or the one that forwarded them
    raft::BootId boot;
    std::vector<uint64_t> sequences;
  };
  // The newest proposal that a member has forwarded.
  struct LastForward {
    raft::BootId boot;
    uint64_t sequence = 0;
  };

  [[nodiscard]] Forward TakeWaiting(NodeId leader, size_t size_bytes_max, uint64_t now_ms);
  [[nodiscard]] Rejection Check(const Forward::Item& item);
  void Reply(NodeId to, ForwardReply reply, uint64_t now_ms);

  const Options options_;
  PendingProposals pending_;
  CommandGate gate_;
  SpaceAdmission space_;
  std::map<uint64_t, Batch> batches_;  // the core has not returned their results yet
  uint64_t next_batch_ = 1;
  std::map<NodeId, LastForward> last_forwards_;
  uint64_t paused_until_ms_ = 0;  // after a refusal, nothing is submitted before this time
};

}  // namespace keel::node
