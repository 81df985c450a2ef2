// Reads the values of many data records with few, large and overlapping reads of the disk.
//
// The caller adds records until the window is full, and then takes them out in the same order.
// Between the two, the reader sorts the window's pointers by file and offset, joins neighbours into
// one read, and prefetches the next reads. Snapshots, hashes, the scrubber and the garbage
// collector use it; see docs/design/values.md.
//
// It copies the records, and holds no snapshot and no file. One thread at a time uses it.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "kv/engine/value_files.h"
#include "kv/index/layout.h"

namespace keel::kv {

class BulkReader {
 public:
  struct Options {
    // The last record may exceed this. No record leaves a window before all its values are read, so
    // a larger one would stall a snapshot for seconds if its values are scattered.
    size_t window_bytes = size_t{1} << 20;
    // If false, values are only verified, and take no room in the window.
    bool keeps_values = true;
  };
  BulkReader() = default;
  explicit BulkReader(const Options& options) : options_(options) {}

  [[nodiscard]] bool empty() const { return next_entry_ == entries_.size(); }
  // Returns false if the window is full, and from its first read or Take until it is empty.
  [[nodiscard]] bool has_room() const;
  // Requires has_room().
  void Add(std::string_view record_key, const DataRecord& record);

  // Take does the reads by itself. These two are for callers that must pause between them.
  [[nodiscard]] bool has_reads() const { return next_place_ < places_.size(); }
  struct ReadSize {
    size_t value_bytes = 0;
    size_t total_bytes = 0;  // includes the gaps between the values
  };
  // Does one read. A failure only leaves its values unverified. Requires has_reads().
  ReadSize Read(ValueReader* values);

  // The views are valid until the next Add.
  struct Record {
    std::string_view key;
    DataRecord data;
    bool is_verified = false;
    std::string_view verified_value;

    // Reads an unverified value again, alone. So a bad sector fails only the values in it, and
    // damage is reported and repaired as after any ValueReader::Read, whose rules apply.
    [[nodiscard]] Result<std::string_view> ReadValue(ValueReader* values) const {
      if (is_verified) return verified_value;
      return values->Read(key, data.pointer);
    }
  };
  // Removes the oldest record. Requires !empty().
  [[nodiscard]] Record Take(ValueReader* values);
  // Returns the key of the oldest record. Requires !empty().
  [[nodiscard]] std::string_view next_key() const;

  [[nodiscard]] size_t held_bytes() const;

 private:
  // Describes a part of bytes_: the key, the encoded record, and room for a value from a file.
  struct Entry {
    uint32_t offset = 0;
    uint32_t key_bytes = 0;
    uint32_t record_bytes = 0;
    bool is_verified = false;

    [[nodiscard]] size_t value_offset() const { return size_t{offset} + key_bytes + record_bytes; }
  };
  struct Place {
    ValuePointer pointer;
    size_t entry = 0;
  };

  // Returns the read that begins at places_[*place], and moves *place behind its values.
  [[nodiscard]] FileExtent JoinPlaces(size_t* place) const;
  void Prefetch(ValueReader* values);

  Options options_;
  std::string bytes_;
  std::vector<Entry> entries_;
  size_t next_entry_ = 0;
  std::vector<Place> places_;  // the first read sorts them
  size_t next_place_ = 0;
  // The reads from next_place_ up to this place are prefetched.
  size_t prefetched_end_ = 0;
  size_t prefetched_cost_bytes_ = 0;
  std::string encoded_;  // kept to reuse its memory
};

}  // namespace keel::kv
