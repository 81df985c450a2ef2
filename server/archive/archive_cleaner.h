// Does the work on an archive that may take long and that no write waits for: it stores merged
// segments, and deletes what is no longer needed.
//
// A failure here loses nothing, and the next pass tries again. The class keeps no state. Its calls
// block, and the archiver makes them on its executor for bases.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "backup/archive/catalogue.h"
#include "backup/archive/segment.h"
#include "base/clock.h"

namespace keel::server {

// Returns true if the segments do not lead from the newest base to the entry `shipped`. A lost
// segment, a mount that was missing, or the gap note of a deposed leader can cause that.
[[nodiscard]] bool NeedsNewBase(const backup::Catalogue& catalogue, Index shipped);

class ArchiveCleaner {
 public:
  struct Options {
    const Clock* clock = nullptr;
    backup::ObjectStore* store = nullptr;
    std::string key;
    uint64_t base_interval_ms = 0;
    uint64_t retention_ms = 0;  // 0: keep everything
    size_t daily_bases = 0;
    uint64_t merged_kept_ms = 0;  // the parts of a merged segment stay this long
  };
  explicit ArchiveCleaner(Options options) : options_(std::move(options)) {}

  Status StoreMerged(backup::SegmentDraft draft, Term term) const;

  struct Pass {
    Term term;
    Index shipped;  // the archive should reach this entry
    // Whether writes may have been abandoned: those of earlier terms, and this base.
    bool removes_unfinished = false;
    std::string failed_base;
  };
  struct Findings {
    Status status;
    size_t objects = 0;
    bool needs_base = false;  // see NeedsNewBase()
  };
  [[nodiscard]] Findings Clean(const Pass& pass) const;

 private:
  Status Prune(backup::Catalogue catalogue, Term term) const;

  const Options options_;
};

}  // namespace keel::server
