// Restores a backup into the data directory of a new member, for --restore-from. The other initial
// members then join it.
//
// The state is built in DATA-DIR/restoring/kv while the member has promised nothing, so after a
// crash it is simply built again. It moves to its place once the member's record is saved. Nobody
// watches this restore, so it refuses a backup if it can tell that a newer one exists. The calls
// block the main thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/file_system.h"
#include "server/backup/restore/parts.h"
#include "server/config/config.h"
#include "server/process/threads/inbox.h"

namespace keel::server {

class FoundingRestore {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    FileSystem* disk = nullptr;
    Inbox* inbox = nullptr;  // an event there interrupts the work
  };
  FoundingRestore(const Config& config, const Environment& environment);

  // Removes what an earlier attempt has left. Requires a member in the phase kNew.
  void Discard();
  [[nodiscard]] Status Build(const std::vector<node::MemberInfo>& initial, NodeId own_id,
                             const std::string& encryption_key);
  // These two require Build(). The old cluster's members are known only if they ever changed.
  [[nodiscard]] const std::vector<node::MemberInfo>& former_members() const {
    return former_members_;
  }
  [[nodiscard]] Status Save(node::MemberFiles* files);
  // Moves the state to its place, if there is one. Every start of a member must call it, because
  // the last one may have ended before.
  [[nodiscard]] Status Finish(const node::MemberRecord& record);

 private:
  [[nodiscard]] Status BuildFromArchive();
  [[nodiscard]] Status BuildFromSnapshot(backup::SnapshotFileReader* file);
  // `folder` is the address of the archive that was restored, or empty.
  [[nodiscard]] Status CheckNotOutdated(uint64_t cluster_id, const std::string& folder) const;

  const Config& config_;
  const Environment environment_;
  const std::string staging_;
  restore::RestoreOptions options_;
  std::optional<restore::NewMember> member_;
  std::vector<node::MemberInfo> former_members_;
};

}  // namespace keel::server
