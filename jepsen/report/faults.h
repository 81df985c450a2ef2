// Finds the time spans of the faults in a history.
//
// Events of the nemesis mark the faults. A function that begins with "start" begins a fault, and
// one that begins with "stop" and has the same suffix ends it ("start-partition",
// "stop-partition"). The functions "heal", "recover" and "resume" end all faults. This function is
// pure.
#pragma once

#include <string>
#include <vector>

#include "jepsen/history/history.h"

namespace keel::jepsen {

struct FaultSpan {
  std::string kind;
  std::string detail;  // the members or links that the fault hit
  int64_t begin_ns = 0;
  int64_t end_ns = 0;
};

// Returns the faults in order of their begin. Their times count from `origin_ns`, and a fault that
// never stops lasts until `end_ns`.
[[nodiscard]] std::vector<FaultSpan> FindFaults(const History& history, int64_t origin_ns,
                                                int64_t end_ns);

}  // namespace keel::jepsen
