#include "tests/sim/search/member_graph.h"

#include <algorithm>
#include <utility>

namespace keel::raft::search {

namespace {

constexpr size_t kCachedMachines = 1 << 14;

}  // namespace

MemberGraph::MemberGraph(Machine first, NumberEffects number_effects)
    : first_(std::move(first)),
      number_effects_(std::move(number_effects)),
      cache_(kCachedMachines) {
  (void)Intern(std::make_unique<Machine>(first_), 0, 0);
}

MemberGraph::ActionId MemberGraph::AddAction(Action action) {
  actions_.push_back(std::move(action));
  return static_cast<ActionId>(actions_.size() - 1);
}

MemberGraph::Edge MemberGraph::Follow(StateId from, ActionId action) {
  const std::vector<Edge>& edges = states_[from].edges;
  const auto known = std::ranges::lower_bound(edges, action, {}, &Edge::action);
  if (known != edges.end() && known->action == action) return *known;
  const auto place = known - edges.begin();

  auto machine = std::make_unique<Machine>(MachineOf(from));
  const uint32_t effects = number_effects_(machine->Perform(actions_[action]));
  const Edge edge{action, Intern(std::move(machine), from, action), effects};
  states_[from].edges.insert(states_[from].edges.begin() + place, edge);
  return edge;
}

MemberGraph::StateId MemberGraph::Intern(std::unique_ptr<Machine> machine, StateId parent,
                                         ActionId action) {
  const auto id = static_cast<StateId>(states_.size());
  std::string fingerprint = machine->Fingerprint();
  fingerprint.shrink_to_fit();
  const auto [found, is_new] = by_fingerprint_.try_emplace(std::move(fingerprint), id);
  if (!is_new) return found->second;
  const Raft& core = machine->core();
  const Summary summary{
      .stored_term = machine->disk().vote().term,
      .follows = core.role() == Role::kFollower ? core.leader() : NodeId(),
      .campaigns = core.role() == Role::kPreCandidate || core.role() == Role::kCandidate,
      .has_waiting_write = machine->disk().HasWaiting()};
  states_.push_back({.parent = parent, .action = action, .summary = summary});
  cache_[id % kCachedMachines] = {id, std::move(machine)};
  return id;
}

const Machine& MemberGraph::MachineOf(StateId id) {
  if (id == 0) return first_;
  Cached& cached = cache_[id % kCachedMachines];
  if (cached.id != id) {
    auto machine = std::make_unique<Machine>(MachineOf(states_[id].parent));
    (void)machine->Perform(actions_[states_[id].action]);
    cached = {id, std::move(machine)};
  }
  return *cached.machine;
}

}  // namespace keel::raft::search
