// Runs a shell command that prints a secret, such as a key or credentials.
//
// Error messages never quote the command or its output. The call blocks, and any thread may make
// it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include "base/result.h"

namespace keel {

struct CommandOptions {
  std::string command;          // runs in /bin/sh
  size_t output_bytes_max = 0;  // further output is dropped
  uint64_t timeout_ms = 60'000;
  bool shows_errors = true;  // whether the command may write to this program's standard error
  // If it returns true, the command is killed and the result is CANCELLED. May be null.
  std::function<bool()> must_stop;
};
[[nodiscard]] Result<std::string> ReadCommandOutput(const CommandOptions& options);

}  // namespace keel
