// Converts a cycle to a judgement. The operations of the cycle are the counterexample, and the
// reason explains why each comes before the next.
#pragma once

#include <span>

#include "jepsen/checker/dependency_graph.h"
#include "jepsen/checker/search/verdict.h"

namespace keel::jepsen {

[[nodiscard]] Judgement ReportCycle(const Cycle& cycle,
                                    std::span<const Operation* const> operations);

}  // namespace keel::jepsen
