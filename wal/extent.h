// Verifies a part of the log on the disk while the log is in use, for the scrubber.
//
// An extent is a plain value that holds no file, so it delays no compaction. The log's owner makes
// it (Log::FindExtent), and any thread may verify it at any later time. That gives no false alarm:
// the log never changes a durable record while its segment has its name, and never uses a name
// twice.
#pragma once

#include <cstdint>
#include <string>

#include "base/file_system.h"
#include "base/ids.h"
#include "base/status.h"
#include "wal/format.h"

namespace keel::wal {

// Consecutive durable records of one segment. Damage to one of them makes the entries from there up
// to `last` unreadable at worst, and no later ones.
struct Extent {
  FileSystem* files = nullptr;
  std::string path;
  bool is_closed = false;  // the log writes no more to this segment
  uint64_t offset = 0;
  uint64_t end_offset = 0;
  Chain chain;  // of the record before `offset`
  Index last;
  Index last_of_log;
};

// Reads the records, and blocks. Returns DATA_LOSS if one is damaged, and OK if the log has given
// up the segment meanwhile.
[[nodiscard]] Status VerifyExtent(const Extent& extent);

}  // namespace keel::wal
