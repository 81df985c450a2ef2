// Finds the members that are short of disk space or memory. A pure function.
#pragma once

#include <vector>

#include "tools/keelctl/commands/cluster/diagnosis.h"

namespace keel::ctl {

[[nodiscard]] std::vector<Finding> DiagnoseSpace(const Survey& survey);

}  // namespace keel::ctl
