// An index of a log on disk: the positions of entries in the files, and their terms. Its size does
// not grow with the number of entries.
//
// It has one index entry for every 64 KiB of log, and one wherever the log does not continue in the
// same file: at the front of a segment, and where a conflicting tail was replaced. Terms are kept
// as runs. One thread owns and uses it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "wal/types.h"

namespace keel::wal {

struct SparseIndexEntry {
  Index index;  // the log entry whose record is at this position
  uint64_t sequence = 0;
  uint64_t offset = 0;
  uint64_t checksum = 0;  // checksum of the record before
  // A reader that continues from the previous index entry reaches this one, and reads every log
  // entry between them and no others.
  bool is_contiguous = false;
};

class SparseIndex {
 public:
  static constexpr uint64_t kIntervalBytes = 64 * 1024;

  // An empty log that follows `base`. If the log is read from its middle, as after a compaction,
  // `last` is the last entry before that; the entries between the two are not indexed.
  struct Start {
    Position base;
    Position last;
  };
  explicit SparseIndex(const Start& start);

  // Adds log entry `at` and removes all later ones. Requires base < at.index <= last + 1.
  struct Place {
    uint64_t sequence = 0;
    uint64_t offset = 0;
    uint64_t checksum = 0;
  };
  void Append(const Position& at, const Place& place);
  // Notes that a reader cannot get from the last record to the next one.
  void Interrupt() { is_contiguous_ = false; }
  // Removes entries up to `base`. If `base` is beyond the last entry, the log is empty and follows
  // it.
  void SetBase(const Position& base);

  [[nodiscard]] const Position& base() const { return base_; }
  [[nodiscard]] const Position& last() const { return last_; }
  // Returns the term of an entry in the log, or of its base.
  [[nodiscard]] std::optional<Term> TermAt(Index index) const;

  // Returns the index entries that lead through [first, last]; the first of them is at or before
  // `first`.
  struct Range {
    Index first;
    Index last;
    size_t count_max = SIZE_MAX;  // of the index entries; the later ones are left out
  };
  [[nodiscard]] std::vector<SparseIndexEntry> FindRange(const Range& range) const;

  void CheckInvariants() const;

 private:
  void CutFrom(Index index);

  Position base_;
  Position last_;
  // In ascending order; each run reaches to the start of the next one.
  std::deque<Position> runs_;
  std::deque<SparseIndexEntry> entries_;
  // The last appended record, to decide whether the next one follows it in the same file.
  bool is_contiguous_ = false;
  uint64_t sequence_ = 0;
};

}  // namespace keel::wal
