// Reads entries from the disk and verifies them while the log is in use.
//
// The log's owner makes a plan, and any thread may run it once. The plan shares the files that it
// reads, and they are not recycled while it lives. It reads the entries that the log had when the
// plan was made, even if they were replaced or compacted since.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/ids.h"
#include "base/status.h"
#include "wal/types.h"

namespace keel::wal {

// The open file of one segment.
struct SegmentReader {
  std::string path;
  uint64_t incarnation = 0;
  uint64_t size_bytes = 0;
  std::unique_ptr<ReadableFile> file;
};

class ReadPlan {
 public:
  // A part of a segment that has the entries first..last in order. Other entries may come before
  // `first`.
  struct Extent {
    std::shared_ptr<const SegmentReader> segment;
    uint64_t offset = 0;
    uint64_t checksum = 0;  // checksum of the record before `offset`
    uint64_t end_offset = 0;
    Index first;
    Index last;
  };
  explicit ReadPlan(std::vector<Extent> extents) : extents_(std::move(extents)) {}

  // Passes the entries to the visitor in order; a failure of the visitor ends the run. Returns
  // DATA_LOSS, with file, offset and advice, if one of them is damaged on disk.
  using EntryVisitor = std::function<Status(const EntryView&)>;
  Status Run(const EntryVisitor& visitor) const;

 private:
  static Status ReadExtent(const Extent& extent, const EntryVisitor& visitor);

  std::vector<Extent> extents_;
};

}  // namespace keel::wal
