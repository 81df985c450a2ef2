// The one rule that says who is fit to lead: Raft::Fitness orders the members, and a leader yields
// only to a fitter one. So the only voter never yields, and neither does a leader whose peers all
// share its trouble. A leader that has lost its majority steps down in any case (leader.cc).
#include <algorithm>
#include <tuple>

#include "base/mutant.h"
#include "raft/raft.h"

namespace keel::raft {

namespace {

constexpr DurationMs kSteadyTimeouts = 5;
constexpr uint32_t kDoublingsMax = 6;
constexpr DurationMs kYieldsForgottenTimeouts = 900;

}  // namespace

// All members often become degraded, or recover, at about the same time. So the wait before a
// transfer starts again with each change.
void Raft::OnDegraded(const Degraded& degraded) {
  is_degraded_ = degraded.is_degraded;
  for (Progress& peer : peers_) peer.liveness.ResetSteadyTime();
}

Raft::Fitness Raft::Rate(NodeId member_id, bool keeps_up, StateHealth state) const {
  const Member* member = config().Find(member_id);
  if (member == nullptr || !member->votes || state == StateHealth::kLost) return {};
  const bool is_intact = state == StateHealth::kIntact;
  const bool is_degraded = member_id == id() ? is_degraded_ : Peer(member_id)->status.is_degraded;
  return {.can_lead = true,
          .keeps_up = keeps_up,
          .is_intact = is_intact,
          .is_fully_working = keeps_up && is_intact && !is_degraded,
          .priority = keeps_up && is_intact ? member->priority : 0};
}

Raft::Fitness Raft::OwnFitness() const {
  return Rate(id(), !IsDiskTooSlowToLead() && !IsApplyStalled(), state_health_);
}

Raft::Fitness Raft::FitnessOf(const Progress& peer) const {
  if (!peer.liveness.IsRecentlyActive() || !peer.IsWhole()) return {};
  return Rate(peer.id, KeepsUp(peer), peer.status.state_health);
}

// Speed is relative. If this leader is stuck, a peer must be clearly better at what it is stuck in,
// because a slow command or a shared disk delays every member alike. Otherwise the peer must be
// about as fast as this leader, or it would soon hand the leadership back.
bool Raft::KeepsUp(const Progress& peer) const {
  if (IsDiskTooSlowToLead()) return peer.status.disk_ms <= durability_.WaitingMs(now_) / 3;
  // Slow disks also stall the state machines in turns, and an election might fail on them for ever.
  if (IsApplyStalled()) {
    return peer.status.applied > applied_ &&
           peer.status.disk_ms <= 3 * options_.election_timeout_ms;
  }
  return peer.status.applied >= std::max(term_start_, checked_.commit_before) &&
         peer.status.disk_ms <= std::max(options_.election_timeout_ms / 2, 2 * DiskMs());
}

// A leader's disk is too slow when a write takes an election timeout, and three times as long as
// those of the followers. Its own earlier writes cannot excuse it, because they grow with a disk
// that slowly degrades (pitfall 73). If all disks are slow, another leader would not help.
bool Raft::IsDiskTooSlowToLead() const {
  if (KEEL_MUTANT(kStalledDiskLeads28)) return false;
  const std::optional<DurationMs> followers_ms = FollowersDiskMs();
  if (!followers_ms.has_value() || KEEL_MUTANT(kDegradedDiskLeads73)) return IsDiskStalled();
  return durability_.WaitingMs(now_) >= std::max(options_.election_timeout_ms, 3 * *followers_ms);
}

// Returns how long the writes of the quickest majority without this leader take, or nothing if no
// such majority replies.
std::optional<DurationMs> Raft::FollowersDiskMs() const {
  const uint64_t speed = MajorityValue(config(), [this](NodeId voter) -> uint64_t {
    const Progress* peer = Peer(voter);
    if (peer == nullptr || !peer->liveness.IsRecentlyActive() || !peer->IsWhole()) return 0;
    return kOrdinalMax - std::min(peer->status.disk_ms, kOrdinalMax);
  });
  if (speed == 0) return std::nullopt;
  return kOrdinalMax - speed;
}

void Raft::MaybeYield() {
  // A leader that is stuck does not wait for its successor to catch up (etcd 13527).
  if (const bool is_slow = IsDiskTooSlowToLead(); is_slow || IsApplyStalled()) {
    const Progress* successor = Peer(BestSuccessor());
    if (successor == nullptr || !KeepsUp(*successor)) return;
    return Resign(is_slow ? "its disk has stalled" : "it cannot apply entries");
  }
  // A change of the members ends first. It may remove this leader, which then hands over anyway.
  Fitness best = OwnFitness();
  if (transfer_.has_value() || config().IsJoint() || !best.can_lead) return;
  if (now_ >= yields_.last_at + kYieldsForgottenTimeouts * options_.election_timeout_ms) {
    yields_.count = 0;
  }
  NodeId target;
  for (const Progress& peer : peers_) {
    const Fitness fitness = FitnessOf(peer);
    if (fitness <= best || !HasWaitedFor(peer)) continue;
    target = peer.id;
    best = fitness;
  }
  if (target.IsNone()) return;
  trace_("transfers leadership to ", target, ", which is fitter");
  yields_ = {.count = yields_.count + 1, .last_at = now_};
  StartTransfer(target, /*is_requested=*/false);
}

// A fitter peer must have replied steadily for a time that doubles with each transfer, so that a
// peer that keeps failing leads ever more rarely. A damaged leader waits only between its attempts.
bool Raft::HasWaitedFor(const Progress& peer) const {
  if (peer.liveness.steady_since().IsNone()) return false;
  const DurationMs wait_ms = kSteadyTimeouts * options_.election_timeout_ms;
  if (!IsStateIntact()) return yields_.count == 0 || now_ >= yields_.last_at + wait_ms;
  return now_ >= std::max(peer.liveness.steady_since(), yields_.last_at) +
                     (wait_ms << std::min(yields_.count, kDoublingsMax));
}

// Returns the fittest peer for a leader that must go now. The successor should win at once, so two
// things count more than its priority: the length of its log, and an intact connection. The
// connection even comes before the state, because a member that has just stopped still looks fit.
NodeId Raft::BestSuccessor() const {
  const auto rank = [this](const Progress& peer) {
    const Fitness fitness = FitnessOf(peer);
    return std::tuple(fitness.keeps_up, !peer.flow.connection_broke, fitness.is_intact, peer.match,
                      fitness.is_fully_working, config().Find(peer.id)->priority);
  };
  const Progress* best = nullptr;
  for (const Progress& peer : peers_) {
    if (FitnessOf(peer).can_lead && (best == nullptr || rank(peer) > rank(*best))) best = &peer;
  }
  return best == nullptr ? NodeId() : best->id;
}

}  // namespace keel::raft
