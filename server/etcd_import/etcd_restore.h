// Creates a member's data directory from a snapshot of etcd, or from the data directory of a
// stopped etcd, with the same revisions, history, leases and users.
//
// The database is loaded like the first copy of a standby. Then the requests in the end of etcd's
// log are applied as commands. As in restore.h, keeld can start only from a complete result.
// Blocking; one call.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "kv/store/store.h"
#include "server/backup/restore/restore.h"

namespace keel::restore {

struct EtcdRestoreOptions {
  RestoreOptions member;  // `snapshot` is the file or the directory
  // Without these two, a file that Keel has written is restored like any backup of Keel, and a
  // database of etcd keeps its revisions.
  std::optional<uint64_t> bump_revision;
  std::optional<bool> mark_compacted;
  bool skips_hash_check = false;
  bool applies_uncommitted = false;
  bool is_locked = false;  // the caller holds the lock of etcd's database
  // Sees the complete state, still with etcd's alarms. An error ends the restore.
  std::function<Status(kv::Store*)> check_state = {};
};

struct RestoredEtcd {
  Restored member;
  uint64_t key_bytes_max = 0;        // in etcd's database
  uint64_t applied_entries = 0;      // from etcd's log
  uint64_t uncommitted_entries = 0;  // left out, because the member did not know of their commit
};

// Returns whether `path` is a database or a data directory of etcd.
[[nodiscard]] bool IsEtcdData(FileSystem* files, const std::string& path);
// Returns a warning if `path` is a data directory with keys that a restore leaves behind.
[[nodiscard]] std::optional<std::string> WarnOfV2Keys(FileSystem* files, const std::string& path);
[[nodiscard]] Result<RestoredEtcd> RestoreEtcd(const EtcdRestoreOptions& options);

}  // namespace keel::restore
