// Joins the small segments that one leader has written into larger ones, without reading them back.
//
// It keeps their entries in memory. There are two tiers, so an entry is written at most three
// times, and each tier holds at most 8 MiB. The parts stay in the archive until the retention
// deletes them. The class does no I/O; one thread at a time uses it.
#pragma once

#include <array>
#include <cstddef>
#include <vector>

#include "backup/archive/segment.h"

namespace keel::backup {

class SegmentMerger {
 public:
  // A merged segment has up to `parts_max` parts, and at least a quarter of that.
  explicit SegmentMerger(size_t parts_max) : parts_max_(parts_max) {}

  // Takes a segment that has been stored and ends at `last`. Returns the merged segments to store
  // now. They never contain this segment, which a leader may have written after it was deposed.
  [[nodiscard]] std::vector<SegmentDraft> Add(SegmentDraft draft, const ArchivePosition& last);
  void Clear() { runs_ = {}; }

 private:
  struct Run {
    SegmentDraft draft;
    ArchivePosition last;
    size_t parts = 0;
    size_t size_bytes = 0;
  };
  void AddToTier(size_t tier, Run part, std::vector<SegmentDraft>* merged);

  const size_t parts_max_;
  std::array<Run, 2> runs_;
};

}  // namespace keel::backup
