// `keel-sandbox explore`: records a program's calls, tries each fault at each of them, confirms the
// failures, and prints the report (docs/design/explore.md).
//
// Call Explore once, on the main thread, before any other thread exists.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "jepsen/sandbox/explore/run.h"

namespace keel::jepsen::explore {

struct ExploreOptions {
  Test test;
  std::set<Fault> faults;  // empty means all
  std::optional<Plan> replay;
  size_t jobs = 1;
  bool is_real_time = false;
  bool is_fixture = false;
  // The user's command line, for the line that replays a run.
  std::vector<std::string> command_line;
};

// Returns whether the program has passed. An error means that nothing could be explored.
Result<bool> Explore(ExploreOptions options);

}  // namespace keel::jepsen::explore
