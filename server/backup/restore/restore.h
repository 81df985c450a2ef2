// Creates a member's data directory from a backup, without a running cluster. keeld then starts
// from it as a member of a new cluster.
//
// The whole backup is verified before keeld can start from the directory: see
// staging_directory.h. The new cluster has an identity of its own; its log goes on behind index 1;
// revisions are bumped and the history is marked compacted, so that no client sees a revision of
// the old cluster stand for other data (etcd 16028, 9096). Blocking; one call.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/file_system.h"
#include "base/result.h"
#include "kv/engine/level_engine.h"
#include "server/backup/archive/find.h"
#include "server/backup/keys.h"
#include "server/backup/restore/member_keys.h"
#include "server/backup/snapshot_check.h"
#include "server/backup/snapshot_reader.h"
#include "server/node/members/cluster_version.h"
#include "server/node/members/membership.h"
#include "server/storage/encryption/key_ring.h"

namespace keel::restore {

// A replacement or a promotion that may have lost writes skips so many numbers in each table.
inline constexpr uint64_t kSkippedIdsDefault = 1'000'000;

struct ArchiveSetting {
  std::string address;
  bool is_encrypted = false;
};

struct RestoreOptions {
  FileSystem* files = nullptr;
  const Clock* clock = nullptr;
  std::string snapshot;
  backup::Keys keys;
  std::string name;  // name of the member to create
  std::string data_dir;
  std::string initial_cluster;
  std::string token;
  // True: the member is the only voter at first, and the others of `initial_cluster` join it with
  // empty directories. It must be the first one by name, so that no two members can do that. Its
  // first revision is above that of any earlier restore.
  // False: as with etcd, each member is restored alike, and gets the same ids and revisions.
  bool is_alone = false;
  NodeId own_id = {};  // for a member that is alone and has drawn its id already
  uint64_t bump_revision = 1'000'000'000;
  bool mark_compacted = true;
  bool is_read_only = false;
  uint64_t skipped_ids = 0;  // is added to the counter of each table
  // True: it is added once more for each other cluster in `heads` that has continued this history,
  // because such a cluster has skipped as many, and has given the numbers after them.
  bool widens_skip = false;
  // True: a backup of a cluster with encryption at rest may be restored without `encryption_key`.
  bool drops_encryption = false;
  // True: the new cluster keeps the archive, and old members that reach it stop serving.
  bool replaces = false;
  std::optional<ArchiveSetting> archive = {};  // if it has changed since the backup
  // True: the directory has had a member, whose host the operator has chosen, whatever its name.
  bool is_survivor = false;
  std::set<uint64_t> also_replaced = {};  // clusters that the backup may not know
  Revision known_revision = {};           // that clients have seen, although the backup lacks it
  std::string encryption_key = {};        // the master key of the new directory; empty: none
  // The data keys of a store whose files are taken over. Without any, those files are plain.
  std::optional<encryption::KeyRing> inherited_ring = {};
  // The histories at the address of the archive. The new cluster replaces those of its family.
  std::vector<backup::Head> heads = {};
  // A backup of a later cluster version is refused.
  uint32_t version_max = node::kClusterVersionMax;
  // The sizes of caches and write buffers, and the limits of open files. The restore sets the rest.
  kv::LevelOptions engine = {};
  // Called regularly with the number of bytes that have been read and their total. If it returns an
  // error, the restore ends and leaves nothing behind.
  struct Progress {
    uint64_t done_bytes = 0;
    uint64_t total_bytes = 0;
  };
  std::function<Status(const Progress&)> on_progress;
  // Called once the backup has been verified. An error ends the restore in the same way.
  struct OldCluster {
    std::vector<node::MemberInfo> members;
    std::string sealed_ca;
    std::set<uint64_t> replaced;
    std::set<uint64_t> ancestors;
    std::string config;      // the payload of its last config entry
    std::string archive;     // its address; empty: none
    uint64_t fenced_by = 0;  // the cluster that has taken over; 0: none
    bool is_standby = false;
  };
  std::function<Status(const OldCluster&)> on_verified;
  // If this is set, it is called after `on_verified`. The new member gets these keys, and their
  // sealed CA replaces that of the backup, even if it is empty.
  std::function<Result<MemberKeys>(const OldCluster&)> choose_keys;
};

struct Restored {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  Revision revision;       // the first revision of the new cluster
  Revision old_revision;   // of the backup
  uint64_t family_id = 0;  // see backup::Catalogue
  uint64_t skipped_ids = 0;
  uint64_t raised_tables = 0;
};

// Restores a snapshot file. Returns FAILED_PRECONDITION if the directory is not empty or the file
// has another format, DATA_LOSS if the file is damaged or incomplete, and INVALID_ARGUMENT for
// invalid options. Each message says what to do.
[[nodiscard]] Result<Restored> Restore(const RestoreOptions& options);

// Creates the directory of a new cluster without any data. The token must be unique.
Status CreateEmpty(const RestoreOptions& options);
// Returns the cluster of the member in this directory, which may be running; 0 if it is unknown.
[[nodiscard]] uint64_t ReadClusterId(const std::string& data_dir);
// The same for its token; empty if it is unknown.
[[nodiscard]] std::string ReadClusterToken(const std::string& data_dir);

}  // namespace keel::restore
