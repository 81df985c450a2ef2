// Reads the files that `apply` and `rollout start` get on their command line.
#pragma once

#include "schema/tree.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

// Follows the flags --file, --format, --depth and --prune. The keys have no prefix.
[[nodiscard]] Result<schema::Keys> ReadConfigFiles(const CommandContext& context);
// Prints the error, and returns the exit code for wrong contents or for a file that cannot be read.
ExitCode FailToReadFile(const CommandContext& context, const Status& status);

}  // namespace keel::ctl
