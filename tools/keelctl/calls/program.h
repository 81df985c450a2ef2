// Runs another program for the user: an editor, or the command given to `watch` or `lock`.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"

namespace keel::ctl {

// Runs the program and returns its exit code, or 128 plus the number of the signal that killed it.
// The program inherits the standard streams and the environment, plus `variables` (NAME=VALUE).
[[nodiscard]] Result<int> RunProgram(const std::vector<std::string>& words,
                                     const std::vector<std::string>& variables);

// Converts the status from waitpid to an exit code as RunProgram does.
[[nodiscard]] int ExitCodeOfStatus(int status);

}  // namespace keel::ctl
