// The steps that `migrate`, `standby` and `switchover` share, to copy another cluster and to take
// over from it. kv/store/switchover.h explains the fence and the held leases. The calls block.
#pragma once

#include <sys/stat.h>

#include <memory>
#include <string>

#include "base/fs/posix_file_system.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/standby/copier.h"

namespace keel::ctl {

inline constexpr Flag kFromFlag = {"from", 0, FlagKind::kText, "",
                                   "the endpoints of the source, separated by commas"};
inline constexpr Flag kToFlag = {"to", 0, FlagKind::kText, "",
                                 "the endpoints of the new Keel cluster (default: --endpoints)"};
inline constexpr Flag kFromLoginFlag = {"from-login", 0, FlagKind::kText, "",
                                        "the directory that `keelctl app add --standby` wrote at "
                                        "the source, with credentials and endpoints"};
inline constexpr Flag kFromCaFlag = {
    "from-cacert", 0, FlagKind::kText, "",
    "the CA of the source, if it does not use --cacert, --cert and --key"};
inline constexpr Flag kFromCertFlag = {"from-cert", 0, FlagKind::kText, "",
                                       "the client certificate for the source"};
inline constexpr Flag kFromKeyFlag = {"from-key", 0, FlagKind::kText, "",
                                      "the key of that certificate"};
inline constexpr Flag kFromUserFlag = {
    "from-user", 0, FlagKind::kText, "",
    "username:password at the source, if the standby still has an older password"};

[[nodiscard]] CallsOptions TargetOptions(const CommandContext& context);
// Also checks the arguments of the command.
[[nodiscard]] Result<CallsOptions> SourceOptions(const CommandContext& context);
[[nodiscard]] Copier::Options CopierOptions(const CommandContext& context,
                                            const CallsOptions& source);

inline constexpr Flag kWorkDirFlag = {"work-dir", 0, FlagKind::kText, "keel-copy",
                                      "the directory for a temporary copy of the source"};

// A directory that only its owner can read, because it gets the source's data. It is removed if it
// is empty in the end.
class WorkDirectory {
 public:
  explicit WorkDirectory(const CommandContext& context) : path_(context.flags().Text("work-dir")) {}
  ~WorkDirectory() {
    if (lock_ == nullptr) return;
    (void)files_.Remove(path_ + "/keelctl.lock");
    (void)files_.RemoveDirectory(path_);
  }

  Status Open() {
    ::mkdir(path_.c_str(), S_IRWXU);  // Lock reports a failure
    auto lock = files_.Lock(path_ + "/keelctl.lock");
    if (!lock.ok()) return lock.status().WithContext("--work-dir");
    lock_ = *std::move(lock);
    return {};
  }
  [[nodiscard]] const std::string& path() const { return path_; }

 private:
  const std::string path_;
  PosixFileSystem files_;
  std::unique_ptr<FileLock> lock_;
};

ExitCode FailToCopy(const CommandContext& context, const Status& status);
ExitCode FollowUntilPromoted(CommandContext& context, Copier* copier);
// Succeeds if the cluster is no standby in the end, even if the reply to the promotion was lost.
Status Promote(Calls& calls, const kv::PromoteOp& op);
Result<api::StandbyResponse> SetFence(Calls& source, api::FenceStep step, uint64_t target_id,
                                      const CallsOptions& target = {});

// Returns a command for the cluster that `options` reach. It asks for the password.
[[nodiscard]] std::string CommandFor(const CallsOptions& options, const std::string& words);
[[nodiscard]] std::string ExplainHeldLeases(const CallsOptions& target);

}  // namespace keel::ctl
