// All states of one member that a search has met, and the steps between them.
//
// A member is in the same state in very many states of the cluster. So the graph numbers its
// states, and runs the core only once for each state and action. It keeps few machines in memory,
// and makes the others again by repeating the steps that first led to them. One thread.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "tests/sim/search/machine.h"

namespace keel::raft::search {

class MemberGraph {
 public:
  using StateId = uint32_t;  // the first state is 0
  using ActionId = uint32_t;

  struct Edge {
    ActionId action = 0;
    StateId to = 0;
    uint32_t effects = 0;  // the number that `NumberEffects` gave them
  };
  using NumberEffects = std::function<uint32_t(const Effects&)>;

  // The little that the search must know of a state without running its machine.
  struct Summary {
    Term stored_term;
    NodeId follows;  // none, unless it is a follower that trusts a leader
    bool campaigns = false;
    bool has_waiting_write = false;
  };

  MemberGraph(Machine first, NumberEffects number_effects);

  [[nodiscard]] ActionId AddAction(Action action);
  [[nodiscard]] const Action& action(ActionId id) const { return actions_[id]; }
  [[nodiscard]] Edge Follow(StateId from, ActionId action);
  [[nodiscard]] const Summary& summary(StateId id) const { return states_[id].summary; }
  [[nodiscard]] size_t state_count() const { return states_.size(); }

 private:
  struct State {
    StateId parent = 0;
    ActionId action = 0;  // it leads from the parent to this state
    Summary summary;
    std::vector<Edge> edges;  // sorted by action
  };
  struct Cached {
    StateId id = 0;
    std::unique_ptr<Machine> machine;
  };

  [[nodiscard]] StateId Intern(std::unique_ptr<Machine> machine, StateId parent, ActionId action);
  // The result is valid until the next call.
  [[nodiscard]] const Machine& MachineOf(StateId id);

  const Machine first_;
  const NumberEffects number_effects_;
  std::deque<Action> actions_;
  std::vector<State> states_;
  std::unordered_map<std::string, StateId> by_fingerprint_;
  std::vector<Cached> cache_;  // a state's place is its id modulo the size
};

}  // namespace keel::raft::search
