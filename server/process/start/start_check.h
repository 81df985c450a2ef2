// Tests whether a member could start with its flags and files, for `keeld --check` and for the
// StartMonitor. It changes nothing, asks no other member, and works beside a running member. It
// does not read the contents of the log and the store. All functions block the calling thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "net/io/event_loop.h"
#include "server/config/config.h"
#include "server/node/storage/member_files.h"
#include "server/storage/encryption/data_directory.h"

namespace keel::server {

// Reads the flags, and the files that contain flags, as a new start would.
using ConfigReader = std::function<Result<Config>()>;

struct StartProblem {
  std::string reason;
  // Replaces the reason on pages that need no login, because a reason may quote a secret.
  std::string public_reason;
};

struct StartCheckOptions {
  net::EventLoop* loop = nullptr;   // of the calling thread; it need not run
  const Config* running = nullptr;  // the flags of the member that runs now; null if none does
  Status keys;                      // of LoadDirectoryKeys, which may be too costly for each check
};
[[nodiscard]] std::vector<StartProblem> FindStartProblems(const Config& config,
                                                          const StartCheckOptions& options);

// Carries out `keeld --check`, prints the result, and returns whether a start would work. A process
// of root becomes one of the user who owns the data directory.
[[nodiscard]] bool RunStartCheck(const Config& config, const ConfigReader& read_config);

// ---- the steps that a real start shares with the check ----

// Fails if the data directory exists, and this user may not write to it.
[[nodiscard]] Status CheckDirectoryAccess(const Config& config);
// Returns the record of the directory's member, or nothing if a new member may start there.
[[nodiscard]] Result<std::optional<node::MemberRecord>> InspectMember(const Config& config);
// Loads the master keys, and checks that they open the data directory.
[[nodiscard]] Result<encryption::DirectoryOptions> LoadDirectoryKeys(
    const Config& config, const std::function<bool()>& must_stop);
// Fails if the cluster knows the member by another name than --name. `self` may be null.
[[nodiscard]] Status CheckMemberName(const Config& config, const node::MemberInfo* self);
// The error for a member of `keelctl cluster init` or `cluster join` whose data is gone.
[[nodiscard]] Status RefuseLostMember(const std::string& name);
// For a member without data: fails if it would found an empty cluster, although its environment
// promises a password for root.
[[nodiscard]] Status RefuseRootPassword(const Config& config);
[[nodiscard]] Status CheckFileLimit(const Config& config);

}  // namespace keel::server
