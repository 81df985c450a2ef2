// The list of all workloads of the crash enumeration. To add one, see workloads.cc.
#pragma once

#include <vector>

#include "tests/sim/crash/workload.h"

namespace keel::crash {

[[nodiscard]] const std::vector<WorkloadKind>& Workloads();

}  // namespace keel::crash
