// The backup that `restore` is given: an archive, or a snapshot of Keel or etcd.
//
// The calls block the main thread, and Ctrl-C interrupts them.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/io/system_clock.h"
#include "server/backup/restore/archive_restore.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/places.h"

namespace keel::ctl {

class BackupSource {
 public:
  explicit BackupSource(const CommandContext& context) : context_(context) {}

  [[nodiscard]] const std::string& address() const { return address_; }
  // Returns the newest sealed CA that the recovery key opens, if Announce() has found one.
  [[nodiscard]] const std::string& sealed_ca() const { return sealed_ca_; }
  // Finds what a restore would bring back, and prints that. It writes nothing, and reads little
  // unless it has a recovery key to check.
  Status Announce();
  // Creates the member that `options` name, and adds all other options. Requires Announce().
  struct Outcome {
    restore::Restored member;
    std::optional<restore::RestoredPoint> point;  // of an archive

    [[nodiscard]] std::string DescribeState() const;
  };
  [[nodiscard]] Result<Outcome> Restore(restore::RestoreOptions options);

 private:
  [[nodiscard]] bool IsSnapshot();
  [[nodiscard]] Result<std::string> PlanArchive();
  [[nodiscard]] Result<std::string> PlanSnapshot();
  Status CheckRecoveryKey(const std::string& recovery_key);
  void WarnOfLaterAccessChanges(Index restored);

  const CommandContext& context_;
  const std::string address_ = context_.words().front();
  SnapshotFiles files_{address_, &context_.terminal()};
  const net::SystemClock clock_;
  std::string key_;
  std::string sealed_ca_;
  bool is_of_etcd_ = false;
  std::vector<backup::Head> heads_;
  std::optional<backup::Archive> archive_;
  restore::RestorePlan plan_;
};

inline constexpr Flag kCertValidityFlag = {
    "cert-validity", 0, FlagKind::kDuration, "90d",
    "how long the members' certificates last; they are renewed after a third of it"};
// Sets up this host as the first member of the restored cluster, as `cluster init` does.
Status InitClusterFrom(const CommandContext& context, BackupSource* source);

}  // namespace keel::ctl
