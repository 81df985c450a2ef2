// The doctor's checks of the members' clocks and of the cluster's time. Any thread may call this.
#pragma once

#include <vector>

#include "tools/keelctl/commands/cluster/diagnosis.h"

namespace keel::ctl {

void DiagnoseClocks(const Survey& survey, const Thresholds& thresholds,
                    std::vector<Finding>* findings);

}  // namespace keel::ctl
