// A configuration is a first state, and the few things that may happen besides messages and writes.
// Together these are the bounds of one search. README.md describes its file. Plain data.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "tests/sim/search/action.h"

namespace keel::raft::search {

// One of these actions may happen, once, at any moment of a run.
using Choice = std::vector<Action>;

struct Configuration {
  std::string path;
  std::string title;
  std::vector<std::string> setup;  // commands of a scenario, which lead to the first state
  std::vector<Choice> choices;
  std::vector<std::string> finds;  // the mutants that this search must find
  bool is_quick = false;
};

// Reads these files, or without any, all files of tests/sim/search/configurations.
[[nodiscard]] Result<std::vector<Configuration>> ReadConfigurations(std::vector<std::string> paths);

}  // namespace keel::raft::search
