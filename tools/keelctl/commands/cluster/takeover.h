// Finds the faults of a cluster that takes over from another one, or has handed over to one. Pure
// functions.
#pragma once

#include <vector>

#include "tools/keelctl/commands/cluster/diagnosis.h"

namespace keel::ctl {

// Checks the fence of a switchover, the leases that its target holds, and the lag of a standby.
void DiagnoseTakeover(const Survey& survey, std::vector<Finding>* findings);
// Requires that survey.ReplacedBy() names a cluster.
[[nodiscard]] Finding DiagnoseReplaced(const Survey& survey);

}  // namespace keel::ctl
