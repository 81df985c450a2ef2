// The exit codes of keelctl. They equal etcdctl's, so that scripts keep working.
#pragma once

#include <cstdint>

namespace keel::ctl {

enum class ExitCode : uint8_t {
  kSuccess = 0,
  kError = 1,
  kBadConnection = 2,
  kInvalidInput = 3,  // in the standard input of txn or watch, or in a config file
  kBadFeature = 4,    // an unsupported value of a known flag
  kInterrupted = 5,
  kIo = 6,
  kBadArguments = 128,
};

}  // namespace keel::ctl
