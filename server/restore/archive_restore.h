// Creates a member's data directory from an archive, with the state of any archived moment.
//
// The newest base before the target is verified and unpacked. The entries after it are applied up
// to the target, by the same code that members run. If that base is damaged, an older one is used.
// Any other damage, a missing object, or a gap before the target is an error, and nothing is
// created. The new cluster's id is computed from the restored state. So members that are restored
// to the same target belong together, even if they used different bases. The call blocks.
#pragma once

#include "server/restore/restore.h"
#include "server/restore/target.h"

namespace keel::restore {

struct ArchiveRestoreOptions {
  RestoreOptions member;  // all fields except `snapshot`
  backup::ObjectStore* archive = nullptr;
  Target target;
};

struct RestoredPoint {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  Revision revision;  // the first revision of the new cluster
  // The restored position in the old cluster.
  uint64_t old_cluster_id = 0;
  std::string sum;  // identifies the restored state
  Index index;
  Term term;
  Revision old_revision;
  uint64_t time_ms = 0;
  uint64_t entries = 0;                    // number of entries applied after the base
  std::vector<std::string> damaged_bases;  // newer bases that were damaged, with the errors
  std::string warning;  // set if the latest state lacks writes that the cluster has made
};

// Returns DATA_LOSS if a needed object is damaged or missing, and OUT_OF_RANGE if the target is
// before the archive, after its end, or in a gap. Other errors are those of Restore().
[[nodiscard]] Result<RestoredPoint> RestoreArchive(const ArchiveRestoreOptions& options);

// Only builds the old cluster's state, in a new store below `root`. The result has no new ids and
// no new revision. After a failure `root` does not exist.
[[nodiscard]] Result<RestoredPoint> RebuildState(const ArchiveRestoreOptions& options,
                                                 const std::string& root);

}  // namespace keel::restore
