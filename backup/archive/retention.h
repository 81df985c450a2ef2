// Limits the size of an archive: decides which objects may go, and deletes them.
//
// Before anything is deleted for its age, a note moves the start of the archive. Readers ignore
// what lies before that. So deletes may happen in any order, and a store may refuse some of them.
// The plan depends only on the listing, so the next one finds what is left. All calls block.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "backup/archive/catalogue.h"
#include "base/result.h"

namespace keel::backup {

struct PruneOptions {
  ObjectStore* store = nullptr;
  uint64_t from_ms = 0;  // every moment from this one on stays restorable; 0: the start stays
  // Number of newest bases that are always kept, with the segments after them, in case a clock is
  // wrong.
  size_t bases_min = 1;
  // Before the start, the last base of this many days is kept.
  size_t daily_bases = 0;
  // Segments are deleted if a merged segment from before this time contains them. Until then a
  // reader or a copying program that has listed them can still find them.
  uint64_t merged_before_ms = 0;
  // Whether a base must also be old enough by its log time, which a wrong clock may have put far
  // into the future.
  bool checks_log_time = true;
  // Reads a whole base before older ones are given up for it. If empty, only its header is read.
  std::function<bool(const BaseObject&)> is_intact;
};
struct PrunePlan {
  std::optional<Index> start;  // nothing: the start stays
  std::vector<std::string> names;
};
// The age of a base comes from the clock of the leader that saved it. Skips damaged bases, but
// fails with FAILED_PRECONDITION if it meets a base of another format.
[[nodiscard]] Result<PrunePlan> PlanPrune(const PruneOptions& options, Catalogue catalogue);
Status Prune(ObjectStore* store, const PrunePlan& plan, const Stamp& stamp);

}  // namespace keel::backup
