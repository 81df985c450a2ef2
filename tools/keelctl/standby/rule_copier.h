// Copies the settings of a source, and its rules for the kept history, into its standby.
#pragma once

#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

// Writes what differs, and returns whether it has changed a setting. A source of etcd has nothing
// to copy. The calls block.
[[nodiscard]] Result<bool> CopyRules(Calls& source, Calls& target);

}  // namespace keel::ctl
