// Repairs a LevelDB directory before LevelDB opens it.
//
// A crash may tear the end of the newest log and of the MANIFEST. With paranoid checks LevelDB then
// refuses to open; without them it also skips damaged records in the middle. So this function
// truncates the torn ends, and reports all other damage as DATA_LOSS with file and offset:
// - An older log must be complete, because it was synced before its successor was created. For
//   the successor that LevelDB creates when it opens, this function does that sync.
// - The logs to replay must follow the SSTables and one another by sequence number. Otherwise a
//   truncated MANIFEST would silently lose a flushed log.
// - A directory with data but without CURRENT is damaged, not new.
// A store of another format is refused with FAILED_PRECONDITION, and stays as it is.
// The truncated records were never reported as durable, so the Raft log still has their entries. If
// the disk has lost durable records too, the lower applied index reveals this when the member
// compares it with the Raft log. The function blocks; one caller uses it before the database is
// open.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"

namespace keel::kv {

struct TornTail {
  std::string path;
  uint64_t offset = 0;
  uint64_t cut_bytes = 0;
  std::string error_text;
};

struct LevelRepair {
  bool fresh = false;  // the directory has no data: LevelDB may create a database
  std::vector<TornTail> torn;
};

[[nodiscard]] Result<LevelRepair> PrepareLevelDirectory(FileSystem* files,
                                                        const std::string& directory);

// The advice at the end of every error for a failed read.
inline constexpr std::string_view kReadAdvice =
    "; no file was changed: if the disk is failing, replace this member, otherwise restart it";

[[nodiscard]] Result<std::string> ReadWholeFile(FileSystem* files, const std::string& path);

}  // namespace keel::kv
