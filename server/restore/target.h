// The target up to which an archive is replayed: its end, a time or a revision.
//
// A time includes every entry whose time in the log is not later. A revision includes the entries
// up to the one that creates it. Revoking many leases creates several revisions at once; if the
// target is one in the middle, the replay stops before that entry. Pure functions; any thread may
// call them.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "backup/archive/catalogue.h"
#include "backup/archive/segment_format.h"
#include "base/ids.h"
#include "base/result.h"

namespace keel::restore {

struct Target {
  enum class Kind : uint8_t { kLatest, kTime, kRevision };
  Kind kind = Kind::kLatest;
  uint64_t time_ms = 0;
  Revision revision;
};

// Returns the bases from which the target can be reached, the newest first, or OUT_OF_RANGE if the
// archive begins later. Before its start, the target must be the moment of an old base.
[[nodiscard]] Result<std::vector<backup::BaseObject>> BasesBefore(
    const Target& target, const backup::Catalogue& catalogue);

// Returns how many of the first entries certainly do not go beyond the target if they are applied
// together to a state at `revision`.
[[nodiscard]] size_t CountWithin(std::span<const backup::ArchivedEntry> entries,
                                 const Target& target, Revision revision);

}  // namespace keel::restore
