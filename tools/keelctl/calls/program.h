// Runs another program for the user: the command given to `watch` or `lock`.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace keel::ctl {

// Runs the program and returns its exit code, or 128 plus the number of the signal that killed it.
// The program inherits the standard streams and the environment, plus `variables` (NAME=VALUE).
// It gets SIGTERM once `must_stop`, which may be null, returns true.
[[nodiscard]] Result<int> RunProgram(const std::vector<std::string>& words,
                                     const std::vector<std::string>& variables,
                                     const std::function<bool()>& must_stop = nullptr);

// Converts the status from waitpid to an exit code as RunProgram does.
[[nodiscard]] int ExitCodeOfStatus(int status);

// Finds keeld or keel-sandbox. Looks beside this program, and then in the directories of `path`.
[[nodiscard]] Result<std::string> FindProgram(std::string_view name, const std::string& path);

}  // namespace keel::ctl
