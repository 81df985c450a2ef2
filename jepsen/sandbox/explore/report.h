// Puts runs into words. Pure functions; any thread may call them.
#pragma once

#include <string>
#include <vector>

#include "jepsen/sandbox/explore/run.h"

namespace keel::jepsen::explore {

// Returns "1 run" or "2 runs".
[[nodiscard]] std::string CountOf(size_t count, const std::string& noun);
// Returns the words of a command line, with the quotes that a shell needs.
[[nodiscard]] std::string QuoteForShell(const std::vector<std::string>& words);
// With names, each line begins with the words by which --replay finds the call.
[[nodiscard]] std::string DescribeCalls(const std::vector<Call>& calls, bool has_names);

// Returns the fault and its call, in one line.
[[nodiscard]] std::string NameRun(const Outcome& outcome);

enum class Detail : uint8_t { kFinding, kAll };
// Returns the calls of the run, and the output of its commands.
[[nodiscard]] std::string DescribeRun(const Outcome& outcome, Detail detail);

// Returns what these runs have not proved, as sentences.
[[nodiscard]] std::vector<std::string> ListNotices(const std::vector<Outcome>& outcomes);

}  // namespace keel::jepsen::explore
