// The part of the nemesis that starts faults of the network.
#include <utility>

#include "tests/sim/raft/nemesis.h"

namespace keel::sim {

bool Nemesis::StartLinkFault(LinkFaultKind kind, FaultKind fault) {
  LinkFault link_faults{.id = last_id_ + 1, .kind = kind};
  const bool everywhere = prng_.OneIn(3);
  link_faults.hosts = everywhere ? ~SlotSet{0} : SetOf(PickUp() ? PickUp()->slot() : 0);
  link_faults.per_mille = static_cast<uint32_t>(prng_.Between(20, 400));
  if (kind == LinkFaultKind::kReorder) link_faults.delay_max = prng_.Between(2, 30) * kMillisecond;
  if (kind == LinkFaultKind::kDelay) {
    link_faults.per_mille = static_cast<uint32_t>(prng_.Between(50, 1000));
    link_faults.delay_max = prng_.OneIn(3) ? prng_.Between(500, 3'000) * kMillisecond
                                           : prng_.Between(20, 300) * kMillisecond;
  }
  world_->network().AddLinkFault(link_faults);
  Begin(fault, Duration(), [this, id = link_faults.id] { world_->network().RemoveLinkFault(id); });
  return true;
}

void Nemesis::CutBetween(SlotSet a, SlotSet b, std::vector<std::pair<Slot, Slot>>* cuts) {
  const auto count = static_cast<Slot>(world_->hosts().size());
  for (Slot from = 0; from < count; ++from) {
    for (Slot to = 0; to < count; ++to) {
      if ((a & SetOf(from)) != 0 && (b & SetOf(to)) != 0 && from != to) cuts->push_back({from, to});
    }
  }
}

void Nemesis::BeginCuts(FaultKind kind, std::vector<std::pair<Slot, Slot>> cuts) {
  for (const auto& [from, to] : cuts) world_->network().Cut(from, to);
  Begin(kind, Duration(), [this, ends = std::move(cuts)] {
    for (const auto& [from, to] : ends) world_->network().Reconnect(from, to);
  });
}

bool Nemesis::StartCut() {
  const size_t count = world_->hosts().size();
  if (count < 2) return false;
  SlotSet side = prng_.Next() & (SetOf(static_cast<Slot>(count)) - 1);
  // In a third of the cases the cut isolates the leader.
  Host* const leader = world_->Leader();
  if (leader != nullptr && prng_.OneIn(3)) side = SetOf(leader->slot());
  if (side == 0) side = 1;
  std::vector<std::pair<Slot, Slot>> cuts;
  CutBetween(side, ~side, &cuts);
  CutBetween(~side, side, &cuts);
  if (cuts.empty()) return false;
  BeginCuts(FaultKind::kCut, std::move(cuts));
  return true;
}

bool Nemesis::StartOneWay() {
  Host* host = prng_.OneIn(2) ? world_->Leader() : PickUp();
  if (host == nullptr || world_->hosts().size() < 2) return false;
  const SlotSet one = SetOf(host->slot());
  SlotSet others = ~one;
  if (prng_.OneIn(2)) others &= prng_.Next();
  std::vector<std::pair<Slot, Slot>> cuts;
  prng_.OneIn(2) ? CutBetween(one, others, &cuts) : CutBetween(others, one, &cuts);
  if (cuts.empty()) return false;
  BeginCuts(FaultKind::kOneWay, std::move(cuts));
  return true;
}

// Breaks the bulk connections of one host in one direction. In half of the cases the host is the
// leader.
bool Nemesis::StartDeadBulk() {
  Host* const host = PickVoter();
  if (host == nullptr || world_->hosts().size() < 2) return false;
  const SlotSet one = SetOf(host->slot());
  SlotSet others = ~one;
  if (prng_.OneIn(3)) others &= prng_.Next();
  std::vector<std::pair<Slot, Slot>> cuts;
  prng_.OneIn(4) ? CutBetween(others, one, &cuts) : CutBetween(one, others, &cuts);
  if (cuts.empty()) return false;
  for (const auto& [from, to] : cuts) world_->network().CutBulk(from, to);
  Begin(FaultKind::kDeadBulk, Duration(), [this, ends = std::move(cuts)] {
    for (const auto& [from, to] : ends) world_->network().ReconnectBulk(from, to);
  });
  return true;
}

bool Nemesis::StartHeldLane() {
  Host* const one = PickVoter();
  Host* const other = PickUp();
  if (one == nullptr || other == nullptr || one == other) return false;
  Network::Lane lane{.from = one->slot(), .to = other->slot(), .is_urgent = prng_.OneIn(2)};
  if (prng_.OneIn(2)) std::swap(lane.from, lane.to);
  world_->network().Hold(lane);
  Begin(FaultKind::kHeldLane, Duration(),
        [this, lane] { world_->network().Release(world_->now(), lane); });
  return true;
}

bool Nemesis::StartLeadsAgain() {
  const Host* const leader = world_->Leader();
  if (leader == nullptr) return false;
  std::vector<LaneStep> steps = PlanReturningLeader(leader->core().config(), leader->id(),
                                                    world_->profile().election_timeout(), prng_);
  if (steps.empty()) return false;
  Count(FaultKind::kLeadsAgain);
  FollowPlan(std::move(steps));
  return true;
}

void Nemesis::FollowPlan(std::vector<LaneStep> steps) {
  if (steps.empty()) return;
  const LaneStep step = steps.front();
  steps.erase(steps.begin());
  if (step.kind != LaneStep::Kind::kTransfer) {
    const Network::Lane lane{.from = world_->HostOf(step.from).slot(),
                             .to = world_->HostOf(step.to).slot(),
                             .is_urgent = step.is_urgent};
    Network& network = world_->network();
    step.kind == LaneStep::Kind::kHold ? network.Hold(lane) : network.Release(world_->now(), lane);
  } else if (Host* const leader = world_->Leader(); leader != nullptr && !is_over_) {
    leader->Transfer(step.to);
  }
  Continue(FaultKind::kLeadsAgain, step.pause,
           [this, rest = std::move(steps)] { FollowPlan(rest); });
}

// Splits the hosts into two groups that are connected only through one host.
bool Nemesis::StartBridge() {
  const auto count = static_cast<Slot>(world_->hosts().size());
  if (count < 3) return false;
  const Slot bridge = static_cast<Slot>(prng_.Below(count));
  SlotSet left = prng_.Next() & ~SetOf(bridge);
  Host* const leader = world_->Leader();
  if (leader != nullptr && leader->slot() != bridge && prng_.OneIn(2)) {
    left = SetOf(leader->slot());
  }
  const SlotSet right = ~left & ~SetOf(bridge);
  std::vector<std::pair<Slot, Slot>> cuts;
  CutBetween(left, right, &cuts);
  CutBetween(right, left, &cuts);
  if (cuts.empty()) return false;
  BeginCuts(FaultKind::kBridge, std::move(cuts));
  return true;
}

// Breaks a connection. Sometimes the peer then refuses to reconnect although its process runs.
bool Nemesis::StartReset() {
  Host* const host = PickUp();
  if (host == nullptr || world_->hosts().size() < 2) return false;
  Host* const leader = world_->Leader();
  const Slot peer = leader != nullptr && leader != host && prng_.OneIn(2)
                        ? leader->slot()
                        : static_cast<Slot>(prng_.Below(world_->hosts().size()));
  if (peer == host->slot()) return false;
  Count(FaultKind::kReset);
  host->LosePeer(NodeId(uint64_t{peer} + 1), /*refused=*/prng_.OneIn(4), 0);
  if (prng_.OneIn(2) && world_->HostAt(peer).IsUp()) {
    world_->HostAt(peer).LosePeer(host->id(), /*refused=*/false, prng_.Below(kMillisecond));
  }
  return true;
}

}  // namespace keel::sim
