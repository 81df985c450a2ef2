// A configuration is a first state, and the few things that may happen besides messages and writes.
// Together these are the bounds of one search. It is a file, or is generated from the table of
// events; README.md describes both. Plain data.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "tests/sim/search/action.h"

namespace keel::raft::search {

// One of these actions may happen, once, at any moment of a run.
using Choice = std::vector<Action>;

struct Configuration {
  std::string name;  // the path of its file, or START:EVENT+EVENT+EVENT if it is generated
  std::string text;  // as in a file
  std::vector<std::string> setup;  // commands of a scenario, which lead to the first state
  std::vector<Choice> choices;
  std::vector<std::string> finds;  // the mutants that this search must find
  bool is_quick = false;
  bool is_generated = false;
};

// Returns the configurations with these names. Without names, it returns all generated ones, and
// then all files of tests/sim/search/configurations.
[[nodiscard]] Result<std::vector<Configuration>> ReadConfigurations(
    const std::vector<std::string>& names);

}  // namespace keel::raft::search
