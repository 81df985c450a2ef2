// Restores a backup into the data directory of a new member, for --restore-from.
//
// The state is built in DATA-DIR/restoring/kv while the member has promised nothing, so after a
// crash it is simply built again. It is complete before the member is prepared (bootstrap.h), and
// moves to its place when the member may run. The calls block the main thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/file_system.h"
#include "server/config/config.h"
#include "server/inbox.h"
#include "server/node/members/bootstrap.h"
#include "server/restore/restore.h"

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
  // Builds the state, and sets the options with which the members agree on it.
  [[nodiscard]] Status Build(node::Bootstrap::Options* options);
  // Returns the members that the old cluster had, if they ever changed. Requires Build().
  [[nodiscard]] const std::vector<node::MemberInfo>& former_members() const {
    return former_members_;
  }
  // Moves the state to its place, if there is one. Every start of a member must call it, because
  // the last one may have ended before.
  [[nodiscard]] Status Finish(const node::MemberRecord& record);

 private:
  // These two return a description of the state.
  [[nodiscard]] Result<std::string> BuildFromArchive(restore::RestoreOptions member);
  [[nodiscard]] Result<std::string> BuildFromSnapshot(const restore::RestoreOptions& member,
                                                      backup::SnapshotFileReader* file);
  // Refuses a backup that an earlier restore has made obsolete, and chooses the first revision.
  [[nodiscard]] Status CheckEarlierRestores(bool is_chosen_moment);
  [[nodiscard]] Status ReadMembership(const restore::RestoreOptions& member,
                                      node::Bootstrap::Options* options);
  [[nodiscard]] Status NoteParent(uint64_t cluster_id);

  const Config& config_;
  const Environment environment_;
  const std::string staging_;
  const std::string root_;
  backup::ParentObject parent_;
  std::vector<node::MemberInfo> former_members_;
};

}  // namespace keel::server
