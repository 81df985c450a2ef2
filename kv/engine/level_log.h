// Reads LevelDB's log format, which its logs and its MANIFESTs use, to find damage before LevelDB
// opens the file.
//
// Blocks of 32 KiB contain fragments {masked crc32c, length, type}. A record is one full fragment,
// or a first, any number of middle fragments and a last. These are pure functions, which any thread
// may call.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace keel::kv {

struct LevelLogScan {
  std::vector<std::string> records;
  // The end of the last valid record. If the file is longer, `error_text` describes the problem
  // there.
  uint64_t good_bytes = 0;
  std::string error_text;
};
// The result has only the first `record_bytes_max` bytes of each record.
[[nodiscard]] LevelLogScan ScanLevelLog(std::string_view file, size_t record_bytes_max = SIZE_MAX);

// The facts about logs in the records of a MANIFEST.
struct ManifestLogs {
  uint64_t log_number = 0;
  uint64_t previous_log_number = 0;
  uint64_t last_sequence = 0;
};
// Returns DATA_LOSS if a record with a correct checksum cannot be decoded.
Status ReadManifestLogs(const std::vector<std::string>& records, ManifestLogs* logs);

}  // namespace keel::kv
