// Describes a finished run, in the terminal and in the report. The text for the terminal ends with
// a line that scripts parse. These functions are pure.
#pragma once

#include <string>

#include "jepsen/chaos/run.h"
#include "jepsen/report/page.h"

namespace keel::jepsen {

// Counts the histories that are not linearizable or whose verdict is unknown.
[[nodiscard]] size_t AnomalyCount(const RunResult& result);

// Returns the content of the report, which refers to `result`.
[[nodiscard]] Page DescribeRun(const ChaosArguments& arguments, const RunResult& result);

// `report` is the path of the saved report, or empty.
[[nodiscard]] std::string Summary(const ChaosArguments& arguments, const RunResult& result,
                                  const std::string& report);

}  // namespace keel::jepsen
