// The doctor's checks of how the members are set up: whether they could start again, and whether
// their ports are protected. Any thread may call this.
#pragma once

#include <vector>

#include "tools/keelctl/commands/cluster/diagnosis.h"

namespace keel::ctl {

void DiagnoseMemberSetup(const Survey& survey, std::vector<Finding>* findings);

}  // namespace keel::ctl
