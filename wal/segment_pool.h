// Keeps old segments as spare files for new ones. They are already allocated and written, so that a
// sync of new records only has to write the records. Only the log's owner uses the pool; all calls
// block.
//
// Invariant: a file is reused only after its earlier name is durably removed. Otherwise a crash
// could leave the new segment's bytes under the old segment's name.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"
#include "base/status.h"
#include "wal/options.h"

namespace keel::wal {

class SegmentPool {
 public:
  // `spares` are the names of the existing spare files. Borrows `files`.
  SegmentPool(FileSystem* files, const LogOptions& options, std::vector<std::string> spares);

  // Creates the log's directory if it is missing, and makes its name durable.
  Status MakeDirectory();

  // Returns a file of at least `size_bytes` for segment `sequence`, under the segment's name, which
  // is not durable yet. Returns RESOURCE_EXHAUSTED if the disk is full; nothing has changed then.
  struct Need {
    uint64_t sequence = 0;
    uint64_t size_bytes = 0;
    bool may_be_short = false;  // whether `size_bytes` will do if a whole segment has no room
  };
  struct Taken {
    std::unique_ptr<WritableFile> file;
    uint64_t size_bytes = 0;
    bool is_recycled = false;
  };
  Result<Taken> Take(const Need& need);

  // Removes a segment that the log no longer needs. Its file becomes a spare if it has the right
  // size, no other name and no reader; otherwise it is deleted. The spare can be used after the
  // next SyncNames.
  struct GivenUp {
    uint64_t sequence = 0;
    bool may_recycle = true;
  };
  Status GiveUp(const GivenUp& segment);
  // Deletes all spares. That is durable after the next SyncNames.
  Status RemoveSpares();
  // Makes the changes of names by GiveUp and Take durable.
  Status SyncNames();

  [[nodiscard]] std::string PathOf(const std::string& name) const;

 private:
  Result<Taken> Create(const Need& need);
  Result<Taken> Reuse(const std::string& spare, const Need& need);

  FileSystem* files_;
  LogOptions options_;
  // Spares that can be used, oldest first.
  std::deque<std::string> spares_;
  // Spares whose old names are not durably removed yet.
  std::vector<std::string> unsynced_spares_;
};

}  // namespace keel::wal
