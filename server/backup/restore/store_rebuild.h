// Rebuilds a member's damaged or lost store from the archive of its own cluster.
//
// Unlike a restore, this changes nothing in the state: the result is the replicated state at an
// entry of the member's own log, with its sessions, members and alarms. Raft applies the rest of
// the log. The new store becomes the active one only after it has been verified, so a failure or a
// crash leaves the old one in place. The call blocks, and the member's node must not be open.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/result.h"
#include "kv/index/state.h"
#include "server/backup/keys.h"
#include "server/backup/store/object_store.h"
#include "server/node/member_recovery.h"

namespace keel::restore {

struct ArchiveAccess {
  std::function<Result<std::unique_ptr<backup::ObjectStore>>(const std::string& address)> open;
  backup::Keys keys;
  // Called regularly. An error ends the rebuild.
  std::function<Status()> on_progress = [] { return Status(); };
};

// Returns the state of the new store. An error says why there is none, and what to do.
[[nodiscard]] Result<kv::StoreState> RebuildStore(const node::StoreRebuild& member,
                                                  const ArchiveAccess& access);

}  // namespace keel::restore
