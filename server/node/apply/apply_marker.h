// The file `applying` in the data directory, which says how far this member has ever applied its
// log, and which entries it is applying now.
//
// If an entry kills the process, no handler may run: the kernel kills a process that is out of
// memory. So the marker is written before and after each batch. The next start finds the batch and
// applies its entries one at a time; if the process ends again, the marker names a single entry.
// The state cannot tell any of this, because a crash loses its newest part.
//
// The marker is never synced, so it survives the end of the process, but not a power failure. The
// member runs without it if it cannot be read or written. The apply role calls CountNext, Begin and
// End; any thread may call found().
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "base/file_system.h"
#include "raft/types.h"

namespace keel::node {

struct ApplyProgress {
  Index applied;  // the highest entry that any run has applied completely
  // The batch that is being applied. Between batches, `first` is none.
  Index first;
  raft::Position last;
  uint64_t attempts = 0;  // the number of runs in a row that have begun this batch

  [[nodiscard]] bool is_running() const { return !first.IsNone(); }
};

class ApplyMarker {
 public:
  ApplyMarker(FileSystem* files, const std::string& directory);

  // The marker that the previous run has left.
  [[nodiscard]] const ApplyProgress& found() const { return found_; }

  // Returns how many of the waiting entries may form the next batch: at least one.
  [[nodiscard]] size_t CountNext(std::span<const raft::Entry> waiting) const;
  void Begin(std::span<const raft::Entry> batch);
  void End(Index applied);

 private:
  void Write(const ApplyProgress& progress);

  std::unique_ptr<WritableFile> file_;  // may be null
  ApplyProgress found_;
  Index applied_;
};

}  // namespace keel::node
