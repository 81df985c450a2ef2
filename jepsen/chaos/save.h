// Saves a run in the directory of --out: the history of each workload as EDN, the logs of the
// servers, and the report.
#pragma once

#include <string>

#include "jepsen/chaos/run.h"

namespace keel::jepsen {

// Returns the absolute path of the report.
Result<std::string> Save(const ChaosArguments& arguments, const RunResult& result);

}  // namespace keel::jepsen
