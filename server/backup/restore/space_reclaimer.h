// Frees compacted data while archived entries are applied, as a member does in the background.
// Without it, a replay needs room for everything that was written since its base.
//
// It works on one state machine, on the thread that applies the entries. The calls block.
#pragma once

#include <cstdint>
#include <functional>

#include "base/ids.h"
#include "base/status.h"

namespace keel::node {
class StateMachine;
}

namespace keel::restore {

class SpaceReclaimer {
 public:
  // `on_progress` may be null. It is called after each step, and its error ends the work.
  SpaceReclaimer(node::StateMachine* machine, std::function<Status()> on_progress);

  // Frees the versions that the applied entries have compacted, but keeps the revisions from
  // `oldest_needed` on. It does nothing until a few MiB have been written since its last work.
  Status Reclaim(Revision oldest_needed);
  // Frees what the last entries have compacted, unless the store is too small for Reclaim.
  Status Finish();

 private:
  [[nodiscard]] uint64_t RecordBytes() const;
  [[nodiscard]] uint64_t WrittenBytes() const;
  Status Free(Revision oldest_needed);
  Status PurgeRecords();
  Status CollectValues();
  [[nodiscard]] Status ReportProgress() const { return on_progress_ ? on_progress_() : Status(); }

  node::StateMachine* const machine_;
  const std::function<Status()> on_progress_;
  uint64_t written_bytes_ = 0;    // at the last work
  uint64_t available_bytes_ = 0;  // the most since the last thorough collection
  uint64_t purged_bytes_;         // the size of the records after the last purge, or at the base
  Revision purged_;               // the oldest revision at that time
};

}  // namespace keel::restore
