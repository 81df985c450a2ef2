// A backup for `restore`: an archive, or a snapshot of Keel or etcd.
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
#include "tools/keelctl/commands/backup/source_choice.h"

namespace keel::ctl {

class BackupSource {
 public:
  BackupSource(const CommandContext& context, std::string address, backup::Keys keys)
      : context_(context), address_(std::move(address)), keys_(std::move(keys)) {}

  // Finds the end of the backup. All other methods require it.
  Status Open();

  [[nodiscard]] const std::string& address() const { return address_; }
  [[nodiscard]] bool is_archive() const { return archive_.has_value(); }
  [[nodiscard]] const backup::Archive& archive() const { return *archive_; }
  // Returns all histories at the address of an archive.
  [[nodiscard]] const std::vector<backup::Head>& heads() const { return heads_; }
  [[nodiscard]] RestoreSource Describe() const;
  [[nodiscard]] std::string DescribeEnd() const;
  // Returns whether a cluster of its family has written to the archive since Open().
  [[nodiscard]] Result<bool> HasGrown() const;

  // Returns in words what a restore would bring back, and prints warnings. It reads little unless
  // it has a recovery key to check.
  [[nodiscard]] Result<std::string> Plan();
  // Returns the newest sealed CA that the recovery key opens, if Plan() has found one.
  [[nodiscard]] const std::string& sealed_ca() const { return sealed_ca_; }

  // Creates the member that `options` name, and adds the files and the key. Requires Plan().
  struct Outcome {
    restore::Restored member;
    std::optional<restore::RestoredPoint> point;  // of an archive

    [[nodiscard]] std::string DescribeState() const;
  };
  [[nodiscard]] Result<Outcome> Restore(restore::RestoreOptions options, const FileOwner& owner);

 private:
  [[nodiscard]] bool IsSnapshot();
  Status OpenSnapshot();
  [[nodiscard]] Result<std::string> PlanArchive();
  [[nodiscard]] Result<std::string> PlanSnapshot();
  Status CheckRecoveryKey(const std::string& recovery_key);
  void WarnOfLaterAccessChanges(Index restored);

  const CommandContext& context_;
  const std::string address_;
  const backup::Keys keys_;
  SnapshotFiles files_{address_, &context_.terminal()};
  const net::SystemClock clock_;
  std::string sealed_ca_;
  bool is_of_etcd_ = false;
  backup::FileSummary summary_;  // of a snapshot, like the next field
  backup::FileHeader header_;
  std::vector<backup::Head> heads_;
  std::optional<backup::Archive> archive_;
  restore::RestorePlan plan_;
};

}  // namespace keel::ctl
