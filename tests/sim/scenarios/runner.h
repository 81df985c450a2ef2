// Runs one scenario and compares the result with the file.
//
// There are two kinds of results. *Findings* are errors in every mode: an invalid command, a failed
// expectation or a broken invariant. *Differences* are trace lines that are not equal to those
// below the commands in the file. They only ask for a review, and `rewritten` is the file with the
// new trace. One thread.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "tests/sim/scenarios/script.h"

namespace keel::raft {

struct ScenarioResult {
  std::string title;
  std::vector<std::string> findings;     // such as "12: expected …"
  std::vector<std::string> differences;  // a readable diff of the trace, line by line
  std::string rewritten;

  [[nodiscard]] bool IsSound() const { return findings.empty(); }
  [[nodiscard]] bool HasPassed() const { return findings.empty() && differences.empty(); }
};

[[nodiscard]] ScenarioResult RunScenario(std::string_view text);

struct ChildResult {
  std::string output;  // its stdout
  bool has_crashed = false;
};
// Runs `body` in a child process without stderr, because a core that fails a CHECK stops its
// process.
[[nodiscard]] ChildResult RunInChild(const std::function<void()>& body);

// Returns the first finding of the scenario, or "" if it has none. It runs in a child process.
[[nodiscard]] std::string FirstFinding(std::string_view text);

// Returns "" if the file cannot be read.
[[nodiscard]] std::string ReadText(const std::string& path);

}  // namespace keel::raft
