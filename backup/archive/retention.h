// Limits the size of an archive: deletes old objects and merges small segments.
//
// All calls block. At every point of the work, each time in the kept period can still be restored:
// a merged segment is durable before its parts are deleted, and readers accept either.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "backup/archive/catalogue.h"
#include "base/result.h"

namespace keel::backup {

struct PruneOptions {
  FileSystem* files = nullptr;  // reads the files that the store fetches
  ArchiveStore* store = nullptr;
  uint64_t from_ms = 0;
  // Number of newest bases that are always kept, with the segments after them, in case a clock is
  // wrong.
  size_t bases_min = 1;
  // Whether a base must also be old enough by log time, which never goes back. Log time stays ahead
  // permanently after one write with a time that is far in the future.
  bool checks_log_time = true;
  // Reads a whole base before older ones are given up for it. If empty, only its header is read.
  std::function<bool(const BaseObject&)> is_intact;
};
// Returns the objects that no restore to `from_ms` or later needs, in the order in which they must
// be deleted. The age of a base comes from the clock of the leader that saved it. Skips
// damaged bases, but fails with FAILED_PRECONDITION if it meets a base of another format.
[[nodiscard]] Result<std::vector<std::string>> PrunePlan(const PruneOptions& options,
                                                         const Catalogue& catalogue);

// Returns adjacent segments of similar size that should be merged, or none.
[[nodiscard]] std::vector<SegmentObject> JoinPlan(const Catalogue& catalogue);

struct JoinOptions {
  ArchiveStore* store = nullptr;
  std::string key;
  uint64_t written_ms = 0;
  std::vector<SegmentObject> parts;
};
Status JoinSegments(const JoinOptions& options);

}  // namespace keel::backup
