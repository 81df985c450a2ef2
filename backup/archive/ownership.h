// Lets only one cluster write into an archive, without conditional writes.
//
// Two restores of one backup can have the same cluster id, and so the same folder. But each cluster
// has a random number, on which its members agree through their log. A leader stores a claim with
// that number, and then lists the folder. If it finds no other claim, it stores an owner note, and
// only then archives. Of two clusters that claim at the same time, at least one sees the other's
// claim, so there are never two owners. Claims and owner notes are never deleted.
//
// The function blocks. Any thread may call it.
#pragma once

#include <cstdint>

#include "backup/archive/catalogue.h"
#include "backup/store/object_store.h"
#include "base/result.h"

namespace keel::backup {

// Returns the catalogue if the archive belongs to `owner` now, and DATA_LOSS if another cluster
// owns or has claimed it.
[[nodiscard]] Result<Catalogue> ListOwnArchive(ObjectStore* archive, uint64_t owner,
                                               const Stamp& stamp);

// Returns DATA_LOSS if a cluster with another number than `owner` has claimed the archive.
[[nodiscard]] Status CheckNoRival(const ObjectStore& archive, const Catalogue& catalogue,
                                  uint64_t owner);

}  // namespace keel::backup
