// All that `restore` can learn about a cluster: from this host's disk, from its backups, and from
// the members that answer (docs/design/recovery.md). It changes nothing.
//
// The calls block the main thread, and Ctrl-C interrupts them.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/backup/restore/stopped_member.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/backup_source.h"
#include "tools/keelctl/commands/backup/running_members.h"
#include "tools/keelctl/commands/backup/source_choice.h"

namespace keel::ctl {

// The place at which the new member will be.
struct RestoreSite {
  std::string data_dir;  // it may be missing or empty
  FileOwner owner = {};  // makes all changes in that directory
  std::string encryption_key = {};
  std::string own_url = {};  // empty unless no other process can be at this address
  std::vector<std::string> former_urls = {};
  bool is_drill = false;  // the member that is there now
};

class Evidence {
 public:
  // An idle cluster writes to its archive every 65 s, and may have to elect a leader first.
  static constexpr std::chrono::seconds kWatchTime{80};

  Evidence(const CommandContext& context, RestoreSite site, backup::Keys keys);

  // Fails if this host's member must not be stopped, because its cluster may need it, or because
  // the restore would be refused for the files in its directory.
  Status CheckMayStop();
  Status CheckCanSetAside() const;
  Status Collect();
  // Asks the members again, and adds what the restored state says about its cluster.
  Status Update(const restore::RestoreOptions::OldCluster& old, const RestoreSource& chosen);

  [[nodiscard]] const std::vector<RestoreSource>& sources() const { return sources_; }
  [[nodiscard]] const RestoreWishes& wishes() const { return wishes_; }
  [[nodiscard]] const std::optional<restore::StoppedMember>& disk() const { return disk_; }
  [[nodiscard]] restore::StoppedMemberOptions DiskOptions() const;
  // Returns null unless the source is a backup.
  [[nodiscard]] BackupSource* BackupOf(const RestoreSource& source) const;
  // Returns null if the command line names none.
  [[nodiscard]] BackupSource* NamedBackup() const;
  // Adds what the new cluster must know of the others: their ids, revisions and archives.
  void AddPredecessors(restore::RestoreOptions* options) const;
  // An old backup may be from before the archive was switched on, moved or encrypted.
  [[nodiscard]] std::optional<restore::ArchiveSetting> FindLaterArchive(
      const RestoreSource& chosen) const;
  // Returns the client URLs of all members that a source lists.
  [[nodiscard]] std::vector<std::string> ListedUrls() const;
  [[nodiscard]] std::string DrawTable() const;
  [[nodiscard]] std::string ToJson() const;

  // The next three make the refusals that --force overrides, and so do nothing with that flag.
  Status CheckIsDown() const;
  Status CheckIsComplete(const RestoreSource& chosen) const;
  Status CheckArchivesAreStill();
  // Returns until when the archives must stay unchanged. That is in the past if nobody could write.
  [[nodiscard]] std::chrono::steady_clock::time_point WatchEnd() const;

 private:
  void ReadDisk();
  Status CheckHasMoreThanDrill() const;
  Status OpenBackups();
  Status OpenArchiveOnce(const std::string& address);
  void AskMembers();
  [[nodiscard]] std::vector<ListedMember> SilentVoters() const;
  [[nodiscard]] std::string DescribeState(const RestoreSource& source) const;

  const CommandContext& context_;
  const RestoreSite site_;
  const backup::Keys keys_;
  RestoreWishes wishes_;
  MemberProbe probe_{context_.settings().calls};
  std::optional<restore::StoppedMember> disk_;
  uint64_t drill_id_ = 0;  // the cluster of a drill on this host, which does not count
  std::vector<std::unique_ptr<BackupSource>> backups_;  // a named one comes first
  std::vector<std::string> tried_addresses_;
  std::vector<ListedMember> members_of_snapshot_;
  std::chrono::steady_clock::time_point watch_end_;
  Status named_error_;
  // For each part of the evidence that should be there, why it cannot be read.
  std::vector<std::string> unreadable_;
  std::vector<std::string> refusing_urls_;
  std::vector<RestoreSource> sources_;
};

}  // namespace keel::ctl
