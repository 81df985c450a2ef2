// Writes a run of the search as a scenario (tests/sim/scenarios).
//
// The writer performs each command on a test cluster as it goes, to learn the numbers that the
// messages have on their links there. One thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "tests/sim/scenarios/scenario_context.h"
#include "tests/sim/search/model.h"

namespace keel::raft::search {

class ScenarioWriter {
 public:
  // Performs the commands that lead to the first state. The scenario quotes the configuration.
  explicit ScenarioWriter(const Configuration& configuration);

  [[nodiscard]] Cluster& cluster() { return context_.cluster(); }
  // Returns the scenario without its trace. May be called once.
  [[nodiscard]] std::string Write(std::string_view title, const std::vector<Performed>& run);

 private:
  void Add(std::string_view command);
  [[nodiscard]] std::string CommandOf(const Action& action);

  ScenarioContext context_;
  std::string commands_;
};

}  // namespace keel::raft::search
