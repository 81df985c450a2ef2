// Finds the members that are short of disk space or memory, and a majority that waits for the data
// of one. Pure functions.
#pragma once

#include <vector>

#include "tools/keelctl/commands/cluster/diagnosis.h"

namespace keel::ctl {

[[nodiscard]] std::vector<Finding> DiagnoseSpace(const Survey& survey);
// Requires survey.AwaitsData().
[[nodiscard]] Finding DiagnoseAwaitedData(const Survey& survey);

}  // namespace keel::ctl
