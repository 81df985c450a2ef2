// Transfers the leadership to another member (dissertation §3.10).
#include "raft/raft.h"

namespace keel::raft {

void Raft::OnTransferLeadership(const TransferLeadership& request) {
  const auto answer = [&](NodeId target, TransferOutcome outcome) {
    trace_("is asked to transfer leadership to ", target, ": ", ToString(outcome));
    out_->transfers.push_back({target, outcome});
  };
  if (role_ != Role::kLeader) return answer(request.target, TransferOutcome::kNotLeader);
  if (request.target == id()) return answer(request.target, TransferOutcome::kAlreadyThere);
  if (transfer_.has_value()) return answer(request.target, TransferOutcome::kBusy);
  const NodeId target = request.target.IsNone() ? BestSuccessor() : request.target;
  const Progress* peer = Peer(target);
  // The target need not have replied lately, because the transfer waits for it. A damaged one would
  // hand the leadership back at once, so nobody can choose it over an intact leader.
  const bool may_lead = peer != nullptr && peer->IsWhole() &&
                        Rate(target, /*keeps_up=*/true, peer->status.state_health).can_lead &&
                        (request.target.IsNone() || peer->status.state_health <= state_health_);
  if (!may_lead) return answer(request.target, TransferOutcome::kUnknownTarget);
  answer(target, TransferOutcome::kStarted);
  StartTransfer(target, /*is_requested=*/true);
}

// Starts a transfer. The leader refuses proposals from now on, so that the target can catch up with
// the last entry.
void Raft::StartTransfer(NodeId target, bool is_requested) {
  transfer_ = Transfer{target, now_ + options_.election_timeout_ms, is_requested};
}

void Raft::AdvanceTransfer() {
  if (!transfer_.has_value() || transfer_->sent) return;
  const Progress* peer = Peer(transfer_->target);
  if (peer == nullptr || peer->CountedMatch() < log_.last().index) return;
  if (!transfer_->is_requested && FitnessOf(*peer) <= OwnFitness()) return transfer_.reset();
  transfer_->sent = true;
  Send(transfer_->target, TimeoutNow{});
}

void Raft::ExpireTransfer() {
  if (!transfer_.has_value() || now_ < transfer_->deadline) return;
  trace_("remains the leader: the transfer to ", transfer_->target, " timed out");
  if (transfer_->is_requested) {
    out_->transfers.push_back({transfer_->target, TransferOutcome::kTimedOut});
  }
  transfer_.reset();
}

void Raft::OnTimeoutNow(const Message& message) {
  if (role_ == Role::kLeader || !MayCampaign()) return;
  // Only the leader of this term may transfer leadership.
  if (leader_ != message.from && !leader_.IsNone()) return Drop(message, "it is not the leader");
  trace_("campaigns because the leader ", message.from, " hands over");
  StartElection(/*forced=*/true);
}

}  // namespace keel::raft
