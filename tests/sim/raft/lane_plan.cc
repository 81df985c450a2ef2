#include "tests/sim/raft/lane_plan.h"

#include <utility>

namespace keel::sim {

namespace {

using StepKind = LaneStep::Kind;

template <class Item>
void ShuffleItems(std::vector<Item>* items, Prng& prng) {
  for (size_t i = items->size(); i > 1; --i) std::swap((*items)[i - 1], (*items)[prng.Below(i)]);
}

}  // namespace

std::vector<LaneStep> PlanReturningLeader(const raft::Config& config, NodeId leader,
                                          Micros election_timeout, Prng& prng) {
  std::vector<NodeId> others;
  for (const raft::Member& member : config.members()) {
    if (member.votes && member.id != leader) others.push_back(member.id);
  }
  if (others.size() < 2) return {};
  ShuffleItems(&others, prng);
  std::vector<LaneStep> steps;
  const auto wait = [&](uint64_t percent_min, uint64_t percent_max) {
    steps.back().pause = prng.Between(percent_min, percent_max) * election_timeout / 100;
  };
  const auto transfer_to = [&](NodeId target) {
    steps.push_back({.kind = StepKind::kTransfer, .to = target});
  };
  const auto add = [&](StepKind kind, std::vector<LaneStep> lanes) {
    ShuffleItems(&lanes, prng);
    for (LaneStep& step : lanes) {
      step.kind = kind;
      steps.push_back(step);
    }
  };

  // Half of the followers are late: they get the leader's messages of one lane some terms later.
  std::vector<LaneStep> to_late;
  std::vector<LaneStep> from_late;
  std::vector<LaneStep> from_others;
  const bool is_urgent = !prng.OneIn(4);
  for (size_t i = 0; i < others.size(); ++i) {
    const bool is_late = i < others.size() / 2;
    if (is_late) to_late.push_back({.from = leader, .to = others[i], .is_urgent = is_urgent});
    for (const bool lane : {true, false}) {
      (is_late ? from_late : from_others)
          .push_back({.from = others[i], .to = leader, .is_urgent = lane});
    }
  }
  add(StepKind::kHold, to_late);
  for (uint64_t returns = prng.Between(2, 3); returns > 0; --returns) {
    transfer_to(others.back());
    wait(5, 20);
    transfer_to(leader);
    // The last term is the shortest, so that its counters stay within those of the earlier ones.
    returns > 1 ? wait(30, 90) : wait(5, 15);
  }

  // Their replies are late too. Meanwhile the leader is replaced, and does not hear of it.
  add(StepKind::kHold, from_late);
  add(StepKind::kRelease, to_late);
  wait(1, 5);
  transfer_to(others.back());
  add(StepKind::kHold, from_others);
  wait(20, 80);
  add(StepKind::kRelease, from_late);
  wait(0, 10);
  add(StepKind::kRelease, from_others);
  return steps;
}

}  // namespace keel::sim
