// The proposals, reads and lease requests that wait on this member for their outcome, and those
// that it makes by itself as the leader, when leases and keys expire. Each gets exactly one
// outcome.
//
// The node owns it. It belongs to the node role, unless a method says otherwise.
#pragma once

#include <cstdint>
#include <functional>
#include <span>

#include "raft/raft.h"
#include "server/node/cluster_clock.h"
#include "server/node/environment.h"
#include "server/node/leases/key_expiry.h"
#include "server/node/leases/lease_router.h"
#include "server/node/linearizable_reads.h"
#include "server/node/member_storage.h"
#include "server/node/members/membership_manager.h"
#include "server/node/messages/proposal.h"
#include "server/node/options.h"
#include "server/node/proposals/proposal_router.h"
#include "server/node/shutdown.h"
#include "server/node/step_queue.h"

namespace keel::node {

struct Leadership {
  NodeId leader;
  Term term;
  bool is_own = false;

  friend bool operator==(const Leadership&, const Leadership&) = default;
};

class Requests {
 public:
  struct Links {
    const NodeOptions& options;
    const NodeEnvironment& environment;
    const raft::Raft& core;
    StepQueue& steps;
    const Leadership& leadership;
    MemberStorage& storage;
    const MembershipManager& members;
    const ClusterClock& clock;
    const Shutdown& shutdown;
    std::function<kv::TimeStamp()> stamp;
  };
  Requests(Links links, bool has_kept_state);

  // Any thread may call these three. Node describes them.
  void Propose(Proposal proposal);
  void Read(ReadDone done, ReadWait wait);
  [[nodiscard]] bool holds_state() const {
    return reads_.holds_state() && storage_.installation().is_store_usable();
  }

  void TakeProposals(std::span<Proposal> proposals);
  void TakeRead(ReadDone done, ReadWait wait = ReadWait::kForState);
  // Starts a read if the state may be incomplete.
  void CatchUp();

  void FinishReads(const raft::Output& out);
  void RetryReads();
  void OnApplied(AppliedBatch* batch);
  // Ends the requests that have waited too long, or in vain.
  void Expire(uint64_t now_ms);

  [[nodiscard]] ProposalRouter& proposals() { return proposals_; }
  [[nodiscard]] const PendingProposals& pending() const { return proposals_.pending(); }
  [[nodiscard]] LinearizableReads& reads() { return reads_; }
  [[nodiscard]] const LinearizableReads& reads() const { return reads_; }
  [[nodiscard]] LeaseRouter& leases() { return leases_; }
  [[nodiscard]] KeyExpiry& expiry() { return expiry_; }

  void CheckInvariants() const;

 private:
  [[nodiscard]] ProposalRouter::Options ProposalOptions();
  [[nodiscard]] LeaseRouter::Options LeaseOptions();
  [[nodiscard]] KeyExpiry::Options ExpiryOptions();
  void ConfirmLeader(LeaseManager::Confirmed done);
  void RefuseWaitingRequests();
  [[nodiscard]] uint64_t NowMs() const { return steps_.NowMs(); }

  const Links links_;
  const NodeOptions& options_ = links_.options;
  const NodeEnvironment& environment_ = links_.environment;
  const raft::Raft& core_ = links_.core;
  StepQueue& steps_ = links_.steps;
  MemberStorage& storage_ = links_.storage;

  ProposalRouter proposals_;
  LinearizableReads reads_;
  LeaseRouter leases_;
  KeyExpiry expiry_;
};

}  // namespace keel::node
