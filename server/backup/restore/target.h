// The target up to which an archive is replayed: its end, a time or a revision.
//
// A time includes every entry whose time in the log is not later, up to the end of its span
// (kv/index/log_time.h). A revision includes the entries up to the one that creates it. Revoking
// many leases creates several revisions at once; if the target is one in the middle, the replay
// stops before that entry. Any thread may call these functions.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "base/result.h"
#include "kv/index/state.h"
#include "server/backup/archive/find.h"
#include "server/backup/archive/segment_format.h"

namespace keel::restore {

struct Target {
  enum class Kind : uint8_t { kLatest, kTime, kRevision };
  Kind kind = Kind::kLatest;
  uint64_t time_ms = 0;
  Revision revision;
  kv::TimeSpan<Index> span = {};  // of the time; the restore finds it

  // Returns whether an entry had been written at the target's time.
  [[nodiscard]] bool IncludesByTime(Index entry, uint64_t log_time_ms) const {
    return span.Includes(entry, log_time_ms, time_ms);
  }
};

// Returns the target for a time, or FAILED_PRECONDITION if a jump of the cluster's clock has made
// it ambiguous. It reads the segments after the manifest.
[[nodiscard]] Result<Target> FindTimeTarget(uint64_t time_ms, const backup::Archive& archive,
                                            const Clock& clock);

// Returns the bases from which the target can be reached, the newest first, or OUT_OF_RANGE if the
// archive begins later. Before its start, the target must be the moment of a daily base.
[[nodiscard]] Result<std::vector<const backup::Base*>> BasesBefore(
    const Target& target, const backup::Catalogue& catalogue);

// Returns how many of the first entries certainly do not go beyond the target if they are applied
// together to `state`.
[[nodiscard]] size_t CountWithin(std::span<const backup::ArchivedEntry> entries,
                                 const Target& target, const kv::StoreState& state);

}  // namespace keel::restore
