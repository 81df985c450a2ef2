// Carries out --force-new-cluster: a restore of the member's own directory, as `keelctl restore`
// makes it, but with etcd's numbers. The member keeps its id and its revisions, and its old files
// are set aside. The calls block the main thread, before the data directory is opened.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/file_system.h"
#include "base/status.h"
#include "server/config/config.h"
#include "server/node/storage/member_files.h"
#include "server/process/threads/inbox.h"

namespace keel::server {

class ForcedCluster {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    FileSystem* disk = nullptr;  // without encryption
    Inbox* inbox = nullptr;
    std::string encryption_key;
    // Fails if the answers of the other members forbid a new cluster.
    std::function<Status(const node::MemberRecord&, const node::ConfigAndMembers&)> check_is_lost;
  };
  ForcedCluster(const Config& config, Environment environment)
      : config_(config), environment_(std::move(environment)) {}

  // Does nothing without the flag, or if the last start had it too.
  Status ReplaceMember();
  // Records in the opened directory that this start has had the flag, or has not. Returns the
  // refusal of the other members, if there was one.
  Status Finish(node::MemberFiles* files) const;

 private:
  Status ReplaceIfLost();

  const Config& config_;
  const Environment environment_;
  bool is_marked_ = false;  // the last start had the flag too
  bool has_replaced_ = false;
  Status refusal_;
};

}  // namespace keel::server
