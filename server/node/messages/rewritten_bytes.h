// Estimates the disk space that commands take beyond their size in the log.
//
// A put that keeps its value, or an update of a row, has a few bytes and writes a whole value
// again. It must read that value first, so its budget bounds what it can write. A row is written
// again in the entries of its indexes. The node does not know the tables, so any JSON object counts
// as a row. A session stores the reply of a write, so one that returns data counts too.
#pragma once

#include <cstdint>
#include <deque>
#include <utility>

#include "base/ids.h"
#include "kv/command/command.h"

namespace keel::node {

[[nodiscard]] uint64_t RewrittenBytesMax(const kv::Command& command);

// Adds up such bytes of the entries that a measurement of a disk may not include yet. It belongs to
// the node role.
class RewrittenBytes {
 public:
  void Add(Index index, uint64_t size_bytes);
  [[nodiscard]] uint64_t After(Index index) const;
  void ForgetThrough(Index index);

 private:
  std::deque<std::pair<Index, uint64_t>> totals_before_;  // in the order of the indexes
  uint64_t total_bytes_ = 0;
};

}  // namespace keel::node
