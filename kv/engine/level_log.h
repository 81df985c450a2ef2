// Reads LevelDB's log format, which its logs and its MANIFESTs use, to find damage before LevelDB
// opens the file.
//
// Blocks of 32 KiB contain fragments {masked crc32c, length, type}. A record is one full fragment,
// or a first, any number of middle fragments and a last.
//
// In the file of a log, a long fragment is compressed: its type has the highest bit, and its length
// is that of a zstd frame. The checksum and the blocks still refer to the original bytes.
// These are pure functions, which any thread may call.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

struct ZSTD_CCtx_s;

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

// One thread at a time may use it.
class FragmentCompressor {
 public:
  // Compresses the fragment at the end of `bytes`, if that is worth it.
  void Compress(size_t payload_bytes, std::string* bytes);

 private:
  std::shared_ptr<ZSTD_CCtx_s> context_;
  std::string frame_;
};
// Returns the log as LevelDB wrote it. The bytes from the first damage on stay as they are.
[[nodiscard]] std::string ExpandLevelLog(std::string_view file);

// The facts about logs in the records of a MANIFEST.
struct ManifestLogs {
  uint64_t log_number = 0;
  uint64_t previous_log_number = 0;
  uint64_t last_sequence = 0;
};
// Returns DATA_LOSS if a record with a correct checksum cannot be decoded.
Status ReadManifestLogs(const std::vector<std::string>& records, ManifestLogs* logs);

}  // namespace keel::kv
