// Runs another program for the user: an editor, or the command given to `watch`, `lock` or
// `render`.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"

namespace keel::ctl {

// Runs the program and returns its exit code, or 128 plus the number of the signal that killed it.
// The program inherits the standard streams and the environment, plus `variables` (NAME=VALUE).
[[nodiscard]] Result<int> RunProgram(const std::vector<std::string>& words,
                                     const std::vector<std::string>& variables);

enum class ProgramSession : uint8_t { kShared, kOwn };
// Starts the program like RunProgram, but does not wait for it.
[[nodiscard]] Result<pid_t> StartProgram(const std::vector<std::string>& words,
                                         const std::vector<std::string>& variables,
                                         ProgramSession session);
// Converts the status from waitpid to an exit code as RunProgram does.
[[nodiscard]] int ExitCodeOfStatus(int status);

}  // namespace keel::ctl
