// The limits on a single write (docs/reference/settings.md).
//
// Members may have different ones, so they are checked before the log, and never when a command is
// applied. Any thread may use this.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/status.h"
#include "kv/command/command.h"

namespace keel::server_api {

struct RequestLimits {
  uint64_t request_bytes_max = 0;
  uint64_t key_bytes_max = 0;
  uint64_t txn_ops_max = 0;
  uint64_t txn_read_bytes_max = 0;
  bool may_grant_lease = true;

  // Returns why a valid command with an encoding of this size must not be proposed.
  [[nodiscard]] Status Check(const kv::Command& command, size_t encoded_bytes) const;
};

}  // namespace keel::server_api
