// Reads the state of a cluster's backups from the metrics of its members, for `status` and
// `doctor`. Pure functions; any thread may call them.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tools/keelctl/commands/cluster/diagnosis.h"
#include "tools/keelctl/commands/cluster/survey.h"

namespace keel::ctl {

// The name of the finding about a cluster that has neither an archive nor a recent snapshot.
inline constexpr char kNoBackup[] = "no-backup";

// Times are seconds since 1970 on the members' clocks; 0 means never or unknown.
struct Backups {
  double now_seconds = 0;
  double snapshot_seconds = 0;  // the newest snapshot that a member has served since its start
  std::vector<std::string> with_archive;  // names of members
  std::vector<std::string> without_archive;
  // Only the leader knows the rest.
  double oldest_seconds = 0;
  double restorable_seconds = 0;
  double restore_seconds = 0;  // these two estimate the slowest restore
  double restore_disk_bytes = 0;
  double rehearsal_interval_seconds = 0;  // 0: off
  double rehearsal_passed_seconds = 0;
  bool has_rehearsal_failed = false;
};

// Returns nothing if no member has Keel's metrics.
[[nodiscard]] std::optional<Backups> FindBackups(const Survey& survey);

[[nodiscard]] std::vector<Finding> DiagnoseBackups(const Survey& survey);

}  // namespace keel::ctl
