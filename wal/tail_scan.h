// Searches a segment for marks after the offset where its records could no longer be read.
//
// The chain of checksums is broken there, but every mark has a checksum of its own, and the records
// after a valid mark can be verified again. So the scan can prove that durable entries are lost,
// and find the last index and the base that the log had reached. It also finds the place at which
// a recovery can go on. It only reads.
#pragma once

#include <cstdint>
#include <optional>

#include "base/file_system.h"
#include "base/result.h"
#include "wal/format.h"
#include "wal/types.h"

namespace keel::wal {

// A place after damage from which on records can be verified again.
struct ResumePoint {
  uint64_t offset = 0;
  uint64_t checksum = 0;          // of the record before
  std::optional<Mark> mark = {};  // that record, if it is a mark
  // The log's last entry before this place. If an entry follows, this has the term of that entry.
  Position last;
};

struct TailScan {
  // Whether a record of this incarnation begins there.
  bool has_trace = false;
  // The place after the first valid mark which says that bytes after the offset had been durable.
  std::optional<ResumePoint> proof;
  // The highest last entry and base that the scan found; 0 if it found none.
  Position last;
  Position base;
};

struct TailScanOptions {
  uint64_t from_offset = 0;
  uint64_t sequence = 0;
  // 0 if the segment's header is lost. Then every mark counts that names the sequence and its own
  // offset.
  uint64_t incarnation = 0;
  bool ends_at_proof = false;
};
[[nodiscard]] Result<TailScan> ScanTail(const ReadableFile& file, const TailScanOptions& options);

// Returns the place of the entry that directly follows a single damaged record, if it is intact.
struct DamagedBytes {
  uint64_t offset = 0;
  Chain chain;  // before the damaged record
  uint64_t end_offset = 0;
};
[[nodiscard]] Result<std::optional<ResumePoint>> FindNextEntry(const ReadableFile& file,
                                                               const DamagedBytes& damaged);

}  // namespace keel::wal
