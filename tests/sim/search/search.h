// Visits all states of a configuration, breadth first, until it finds a broken rule. One thread.
#pragma once

#include <string>

#include "tests/sim/search/configuration.h"

namespace keel::raft::search {

struct SearchResult {
  size_t states = 0;
  size_t member_states = 0;
  size_t moves = 0;       // in `scenario`
  std::string violation;  // empty if all states keep all rules
  // The command of a choice that has changed its member in no state, and so tests nothing, or "".
  std::string idle_choice;
  // A shortest run that breaks the rule, or else a shortest run to the farthest state.
  std::string scenario;
};

// If the core fails a CHECK, the search prints the scenario to stdout, and the process aborts.
// It writes its progress to stderr.
[[nodiscard]] SearchResult Search(const Configuration& configuration);

}  // namespace keel::raft::search
