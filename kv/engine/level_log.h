// Reads and writes LevelDB's log format, which its logs and its MANIFESTs use, to find damage
// before LevelDB opens the file, and to shorten the MANIFEST.
//
// Blocks of 32 KiB contain fragments {masked crc32c, length, type}. A record is one full fragment,
// or a first, any number of middle fragments and a last.
//
// These are pure functions, which any thread may call.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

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
// Returns the bytes that add a record to a file of `file_bytes`.
[[nodiscard]] std::string FrameLevelRecord(std::string_view record, uint64_t file_bytes);
// Returns whether the fragment with this header is the first of its record.
[[nodiscard]] bool BeginsLevelRecord(std::string_view header);

// The sum of the records of a MANIFEST, without the hints where LevelDB should compact next.
struct Manifest {
  struct SSTable {
    uint64_t size_bytes = 0;
    std::string field;      // as LevelDB has encoded it, with the level and the first and last key
    bool is_moved = false;  // it came from a higher level without a rewrite

    struct Place {
      uint64_t level = 0;
      std::string_view first_key;  // both point into the field
      std::string_view last_key;
    };
    [[nodiscard]] Place DecodePlace() const;
  };
  std::string comparator;
  uint64_t log_number = 0;
  uint64_t previous_log_number = 0;
  uint64_t next_file_number = 0;
  uint64_t last_sequence = 0;
  std::map<uint64_t, SSTable> sstables;  // by number
  uint64_t needed_bytes = 0;             // the sum of their fields
  uint64_t last_removed = 0;             // a record that moves an SSTable removes it first

  // Returns false if the record cannot be decoded.
  [[nodiscard]] bool Apply(std::string_view record);
  // Returns one record that has the effect of all that were applied.
  [[nodiscard]] std::string Encode() const;
};
[[nodiscard]] std::string SSTableName(uint64_t number);

}  // namespace keel::kv
