// Moves leadership: by transfers, by resignation, and because of priorities (dissertation §3.10).
#include <algorithm>
#include <tuple>

#include "raft/raft.h"

namespace keel::raft {

namespace {

// A peer with a higher priority must have replied steadily for this many election timeouts. The
// time doubles with each transfer, so a peer that keeps failing leads ever more rarely.
constexpr DurationMs kSteadyTimeouts = 5;
constexpr uint32_t kDoublingsMax = 6;
constexpr DurationMs kYieldsForgottenTimeouts = 900;

}  // namespace

void Raft::OnTransferLeadership(const TransferLeadership& request) {
  const auto answer = [&](NodeId target, TransferOutcome outcome) {
    trace_("is asked to transfer leadership to ", target, ": ", ToString(outcome));
    out_->transfers.push_back({target, outcome});
  };
  if (role_ != Role::kLeader) return answer(request.target, TransferOutcome::kNotLeader);
  if (request.target == id()) return answer(request.target, TransferOutcome::kAlreadyThere);
  if (transfer_.has_value()) return answer(request.target, TransferOutcome::kBusy);
  const NodeId target = request.target.IsNone() ? BestSuccessor() : request.target;
  const Member* member = config().Find(target);
  const Progress* peer = Peer(target);
  const bool may_lead = member != nullptr && member->votes && peer != nullptr &&
                        peer->health == Health::kWhole && !peer->wants_snapshot;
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

bool Raft::IsFitToLead(const Progress& peer) const {
  const Member* member = config().Find(peer.id);
  return member != nullptr && member->votes && peer.IsRecentlyActive() &&
         peer.health == Health::kWhole && !peer.wants_snapshot;
}

// Returns the peer with the longest log that can lead. Among equals it prefers one whose connection
// is intact, because a member that has just stopped still counts as active, and then the one with
// the highest priority.
NodeId Raft::BestSuccessor() const {
  const auto rank = [this](const Progress& peer) {
    return std::tuple(peer.match, !peer.connection_broke, config().Find(peer.id)->priority);
  };
  const Progress* best = nullptr;
  for (const Progress& peer : peers_) {
    if (IsFitToLead(peer) && (best == nullptr || rank(peer) > rank(*best))) best = &peer;
  }
  return best == nullptr ? NodeId() : best->id;
}

// Transfers leadership to a peer of higher priority that has applied the entries up to `caught_up`.
void Raft::MaybeYieldToPriority(Index caught_up) {
  if (transfer_.has_value() || config().IsJoint()) return;
  const DurationMs timeout_ms = options_.election_timeout_ms;
  if (now_ >= yields_.last_at + kYieldsForgottenTimeouts * timeout_ms) yields_.count = 0;
  const DurationMs steady_ms = kSteadyTimeouts * timeout_ms
                               << std::min(yields_.count, kDoublingsMax);
  const Member* self = config().Find(id());
  if (self == nullptr) return;
  NodeId heir;
  uint32_t highest = self->priority;
  for (const Progress& peer : peers_) {
    if (peer.steady_since.IsNone()) continue;
    if (now_ < std::max(peer.steady_since, yields_.last_at) + steady_ms) continue;
    if (!IsFitToLead(peer) || peer.applied < caught_up) continue;
    // A peer with a degraded disk would soon hand the leadership back.
    if (peer.disk_ms > std::max(timeout_ms / 2, 2 * DiskMs())) continue;
    const uint32_t priority = config().Find(peer.id)->priority;
    if (priority <= highest) continue;
    heir = peer.id;
    highest = priority;
  }
  if (heir.IsNone()) return;
  trace_("transfers leadership to ", heir, ", which has a higher priority");
  yields_ = {.count = yields_.count + 1, .last_at = now_};
  StartTransfer(heir, /*is_requested=*/false);
}

}  // namespace keel::raft
