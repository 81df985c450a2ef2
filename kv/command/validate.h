// Validates a command without looking at the stored data. The server checks a command before it
// proposes it, and the apply role checks it again, because the log may contain commands of an older
// server. These are pure functions, which any thread may call.
#pragma once

#include <cstddef>
#include <cstdint>

#include "kv/command/command.h"
#include "kv/command/error.h"

namespace keel::kv {

struct CommandLimits {
  uint64_t txn_ops_max = ~uint64_t{0};  // including all nested operations; etcd's default is 128
};

[[nodiscard]] KvError ValidateCommand(const Command& command, const CommandLimits& limits);
[[nodiscard]] KvError ValidateTxn(const TxnOp& txn, const CommandLimits& limits);

// Returns the length of the longest key that the command names and may put. The name of a new user
// or role is a key in the store too. The keys that a standby copies do not count.
[[nodiscard]] size_t LongestWrittenKeyBytes(const Operation& operation);

}  // namespace keel::kv
