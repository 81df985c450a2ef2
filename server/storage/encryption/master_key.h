// Loads a master key from a file, or from the output of a command.
//
// The key has the format that base/crypto/crypt.h describes. Error messages never quote the command
// or its output, because these may contain a secret. LoadKey blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/file_system.h"
#include "base/result.h"

namespace keel::encryption {

struct KeySource {
  // At most one of these two is set.
  std::string file;
  std::string command;  // runs in /bin/sh
  // The name of the two flags without "-file" and "-command", for error messages.
  std::string flag = "--encryption-key";
  uint64_t command_timeout_ms = 60'000;
};

// Returns the key, or "" if the source has neither a file nor a command. If `must_stop` returns
// true while the command runs, kills the command and fails with CANCELLED.
[[nodiscard]] Result<std::string> LoadKey(FileSystem* files, const KeySource& source,
                                          const std::function<bool()>& must_stop = nullptr);

}  // namespace keel::encryption
