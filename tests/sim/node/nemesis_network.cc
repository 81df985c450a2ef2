// The faults of the network: lossy links, partitions and closed connections.
#include <utility>

#include "tests/sim/node/nemesis.h"
#include "tests/support/node/sim_tcp.h"

namespace keel::nodesim {

using sim::FaultKind;

bool Nemesis::StartLinkFault(FaultKind kind) {
  const bool tcp_hides_it = kind == FaultKind::kDuplicate || kind == FaultKind::kReorder;
  if (tcp_hides_it && simulation_->profile().uses_tcp) return false;
  node_test::Network& network = simulation_->cluster().network();
  node_test::Network::LinkFaults link_faults = network.link_faults();
  const bool is_rough = prng_.OneIn(4);
  std::function<void(node_test::Network::LinkFaults*)> clear;
  switch (kind) {
    case FaultKind::kLoss:
      link_faults.lost_per_mille = static_cast<uint32_t>(prng_.Between(5, is_rough ? 400 : 80));
      clear = [](auto* later) { later->lost_per_mille = 0; };
      break;
    case FaultKind::kDuplicate:
      link_faults.doubled_per_mille =
          static_cast<uint32_t>(prng_.Between(10, is_rough ? 700 : 200));
      clear = [](auto* later) { later->doubled_per_mille = 0; };
      break;
    case FaultKind::kReorder:
      link_faults.overtaking_per_mille =
          static_cast<uint32_t>(prng_.Between(10, is_rough ? 900 : 300));
      clear = [](auto* later) { later->overtaking_per_mille = 0; };
      break;
    default:
      link_faults.delay_us_max = prng_.Between(5'000, is_rough ? 1'000'000 : 100'000);
      clear = [](auto* later) { later->delay_us_max = 0; };
      break;
  }
  network.SetLinkFaults(link_faults);
  Begin(kind, [&network, clear = std::move(clear)] {
    node_test::Network::LinkFaults later = network.link_faults();
    clear(&later);
    network.SetLinkFaults(later);
  });
  return true;
}

std::vector<NodeId> Nemesis::Shuffled() {
  std::vector<NodeId> ids;
  for (const MemberSlot& slot : simulation_->slots()) {
    if (!slot.is_retired) ids.push_back(slot.member->id());
  }
  for (size_t i = ids.size(); i > 1; --i) std::swap(ids[i - 1], ids[prng_.Below(i)]);
  return ids;
}

// Cuts all intact links between the two sides. Ending the fault restores only these.
void Nemesis::CutBetween(FaultKind kind, std::span<const NodeId> one,
                         std::span<const NodeId> other) {
  node_test::Network& network = simulation_->cluster().network();
  const bool is_one_way = kind == FaultKind::kOneWay;
  std::vector<std::pair<NodeId, NodeId>> cuts;
  for (const NodeId a : one) {
    for (const NodeId b : other) {
      if (is_one_way ? network.IsCutOneWay(a, b) : network.IsCut(a, b)) continue;
      cuts.emplace_back(a, b);
      is_one_way ? network.CutOneWay(a, b) : network.Cut(a, b);
    }
  }
  Begin(kind, [&network, is_one_way, cuts] {
    for (const auto& [a, b] : cuts)
      is_one_way ? network.ReconnectOneWay(a, b) : network.Reconnect(a, b);
  });
}

// `kind` is kCut or kOneWay.
bool Nemesis::StartSplit(FaultKind kind) {
  const std::vector<NodeId> ids = Shuffled();
  if (ids.size() < 2) return false;
  const std::span all(ids);
  const size_t split = prng_.Between(1, ids.size() - 1);
  CutBetween(kind, all.first(split), all.subspan(split));
  return true;
}

// Splits the cluster into two halves, with one member that can reach both (openraft 2080).
bool Nemesis::StartBridge() {
  const std::vector<NodeId> ids = Shuffled();
  if (ids.size() < 3) return false;
  const auto others = std::span(ids).subspan(1);  // the first member is the bridge
  const size_t split = others.size() / 2;
  CutBetween(FaultKind::kBridge, others.first(split), others.subspan(split));
  return true;
}

// Cuts the bulk lanes of one member in one direction.
bool Nemesis::StartDeadBulk() {
  MemberSlot* slot = PickUp();
  const std::vector<NodeId> ids = Shuffled();
  if (slot == nullptr || ids.size() < 2) return false;
  node_test::Network& network = simulation_->cluster().network();
  const NodeId one = slot->member->id();
  const bool is_deaf = prng_.OneIn(4);
  const size_t spared = prng_.OneIn(3) ? 1 : 0;
  std::vector<std::pair<NodeId, NodeId>> cuts;
  for (const NodeId other : std::span(ids).subspan(spared)) {
    if (other == one) continue;
    cuts.push_back(is_deaf ? std::pair(other, one) : std::pair(one, other));
    network.CutBulk(cuts.back().first, cuts.back().second);
  }
  if (cuts.empty()) return false;
  Begin(FaultKind::kDeadBulk, [&network, cuts = std::move(cuts)] {
    for (const auto& [from, to] : cuts) network.ReconnectBulk(from, to);
  });
  return true;
}

bool Nemesis::StartHeldLane() {
  MemberSlot* const one = PickUp();
  MemberSlot* const other = PickUp();
  if (one == other) return false;
  node_test::Network& network = simulation_->cluster().network();
  const node::Traffic lane = prng_.OneIn(2) ? node::Traffic::kUrgent : node::Traffic::kBulk;
  const NodeId from = one->member->id();
  const NodeId to = other->member->id();
  network.Hold(from, to, lane);
  Begin(FaultKind::kHeldLane, [&network, from, to, lane] { network.Release(from, to, lane); });
  return true;
}

bool Nemesis::StartLeadsAgain() {
  MemberSlot* const leader = simulation_->Leader();
  if (leader == nullptr) return false;
  const raft::Raft& core = leader->member->node().core();
  std::vector<sim::LaneStep> steps = sim::PlanReturningLeader(
      core.config(), core.id(), simulation_->profile().election_timeout(), prng_);
  if (steps.empty()) return false;
  Count(FaultKind::kLeadsAgain);
  FollowPlan(std::move(steps));
  return true;
}

void Nemesis::FollowPlan(std::vector<sim::LaneStep> steps) {
  if (steps.empty()) return;
  const sim::LaneStep step = steps.front();
  steps.erase(steps.begin());
  node_test::Network& network = simulation_->cluster().network();
  const node::Traffic lane = step.is_urgent ? node::Traffic::kUrgent : node::Traffic::kBulk;
  if (step.kind == sim::LaneStep::Kind::kHold) {
    network.Hold(step.from, step.to, lane);
  } else if (step.kind == sim::LaneStep::Kind::kRelease) {
    network.Release(step.from, step.to, lane);
  } else if (MemberSlot* const leader = simulation_->Leader(); leader != nullptr && !is_over_) {
    leader->member->node().TransferLeadership(step.to, [](raft::TransferOutcome) {});
  }
  Continue(FaultKind::kLeadsAgain, step.pause,
           [this, rest = std::move(steps)] { FollowPlan(rest); });
}

bool Nemesis::StartReset() {
  const std::vector<NodeId> ids = Shuffled();
  if (ids.size() < 2) return false;
  for (size_t i = 1; i < ids.size(); ++i) {
    if (i > 1 && !prng_.OneIn(2)) continue;
    simulation_->cluster().network().Reset(ids[0], ids[i]);
    if (node_test::SimTcp* tcp = simulation_->cluster().tcp()) tcp->Reset(ids[0], ids[i]);
  }
  Count(FaultKind::kReset);
  return true;
}

}  // namespace keel::nodesim
