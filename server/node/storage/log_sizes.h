// Estimates how many bytes of the log follow an index, to decide how much of the log to keep.
//
// It stores one mark for about every kStepBytes of entries and interpolates between the marks. A
// plain value that belongs to the node role.
#pragma once

#include <cstdint>
#include <deque>
#include <span>

#include "raft/log.h"
#include "raft/types.h"

namespace keel::node {

class LogSizes {
 public:
  static constexpr uint64_t kStepBytes = uint64_t{1} << 18;

  // A log that contains the entries after `base` up to `last`, `size_bytes` in total.
  struct Start {
    Index base;
    Index last;
    uint64_t size_bytes = 0;
  };
  explicit LogSizes(const Start& start);

  // Adds entries. If the first one replaces an existing entry, all entries from there on are
  // dropped first.
  void Append(std::span<const raft::Entry> entries);
  void Append(Index index, uint64_t size_bytes);
  void Reset(Index base);
  void CompactTo(Index base);

  [[nodiscard]] Index base() const { return marks_.front().index; }
  [[nodiscard]] uint64_t size_bytes() const { return marks_.back().offset - marks_.front().offset; }
  [[nodiscard]] uint64_t BytesAfter(Index index) const {
    return marks_.back().offset - OffsetAt(index);
  }
  // Returns the lowest index that is followed by at most `size_bytes` of entries.
  [[nodiscard]] Index LowestKeeping(uint64_t size_bytes) const;

  void CheckInvariants(const raft::Log& log) const;

 private:
  struct Mark {
    Index index;
    uint64_t offset = 0;  // bytes up to and including this entry, from an arbitrary start
  };
  [[nodiscard]] uint64_t OffsetAt(Index index) const;
  [[nodiscard]] static Index Between(const Mark& low, const Mark& high, uint64_t offset);

  std::deque<Mark> marks_;  // ascending; never empty; the last is the log's end
};

}  // namespace keel::node
