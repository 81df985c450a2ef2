// Restores any archived moment.
//
// The newest base before the target is verified and unpacked. The entries after it are applied up
// to the target, by the same code that members run. If that base is damaged or missing, an older
// one is used. Any other damage, a missing object, or a gap before the target is an error, and
// nothing is created. The calls block, and only read the archive.
#pragma once

#include <string>
#include <vector>

#include "server/backup/restore/parts.h"
#include "server/backup/restore/restore.h"
#include "server/backup/restore/target.h"

namespace keel::restore {

// Says what a restore will bring back. It points into the archive.
struct RestorePlan {
  const backup::Archive* archive = nullptr;
  Target target;
  std::vector<const backup::Base*> bases;  // the newest comes first; the others stand in for it
  std::string moment = {};                 // in words
  std::vector<std::string> warnings = {};
  backup::RestoreCost cost = {};  // at most
  bool skips_hash_check = false;
};
// Returns OUT_OF_RANGE if the catalogue shows that the target is before the archive, after its end,
// or in a gap, and if the target is the newest moment of an archive that is known to lack it.
[[nodiscard]] Result<RestorePlan> PlanRestore(const backup::Archive& archive, const Target& target,
                                              const Clock& clock);
// Lists the archive. Returns DATA_LOSS if an object that the plan needs is missing, and adds a
// warning if only a replay can show whether it does.
Status CheckPlannedObjects(RestorePlan* plan);

// The restored position in the old cluster.
struct RestoredPoint {
  backup::BasePosition at;
  uint64_t entries = 0;                    // that were applied after the base
  Index checked;                           // see Replayed
  std::vector<std::string> damaged_bases;  // newer bases that could not be used, with the errors
};
// Builds the old cluster's state in a new store below `root`. Returns DATA_LOSS if a needed object
// is damaged or missing, and OUT_OF_RANGE if a revision turns out to be out of reach. After a
// failure `root` does not exist.
[[nodiscard]] Result<RestoredPoint> RebuildState(const RestorePlan& plan,
                                                 const RestoreOptions& options,
                                                 const std::string& root);
// For CreateMember. The builder sets `point`, and both arguments must outlive it.
[[nodiscard]] Builder BuilderOfArchive(const RestorePlan& plan, RestoredPoint* point);

}  // namespace keel::restore
