// Translates an entry of etcd's log into the command that has the same effect.
#pragma once

#include <optional>

#include "api/etcdserverpb/files.pb.h"
#include "base/result.h"
#include "kv/store/store.h"

namespace keel::restore {

// Returns nothing if the entry has no effect on this store.
[[nodiscard]] Result<std::optional<kv::Command>> ToCommand(const etcdserverpb::RaftEntry& entry,
                                                           const kv::Store& store);
// Fails unless etcd has certainly had the same outcome as the store. Otherwise an acknowledged
// write might be missing.
[[nodiscard]] Status CheckOutcome(const etcdserverpb::RaftEntry& entry, const kv::Command& command,
                                  kv::KvError error);

}  // namespace keel::restore
