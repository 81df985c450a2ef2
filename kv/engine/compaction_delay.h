// Delays LevelDB's compactions while much is written, so that each merges more new tables.
//
// Random keys overlap all older tables, so a compaction rewrites about as much for ten new tables
// as for the four at which LevelDB starts it. Reads pay for the delay: they search more tables.
//
// LevelDB has one background job at a time. The job either writes a full write buffer to a new
// table, which must not wait, or else compacts. Only the thread of the jobs uses this class.
#pragma once

#include <cstddef>
#include <cstdint>

namespace keel::kv {

class CompactionDelay {
 public:
  struct Sample {
    uint64_t now_us = 0;
    uint64_t written_bytes = 0;  // to all of LevelDB's logs so far
    size_t level0_tables = 0;
    bool has_full_buffer = false;
  };
  // Returns whether the next job should wait. The caller then asks again after a pause.
  [[nodiscard]] bool ShouldWait(const Sample& sample) {
    if (sample.written_bytes >= busy_bytes_ + kBusyBytes) {
      busy_bytes_ = sample.written_bytes;
      busy_until_us_ = sample.now_us + kBusyUs;
    }
    if (sample.has_full_buffer || is_compacting_) return false;
    is_compacting_ = sample.level0_tables < kLevel0TablesMin ||
                     sample.level0_tables >= kLevel0TablesMax || sample.now_us >= busy_until_us_;
    return !is_compacting_;
  }
  // Reports that LevelDB has no further job. Until then, compactions that have begun go on.
  void NoteIdle() { is_compacting_ = false; }

 private:
  // With fewer tables, LevelDB compacts another level.
  static constexpr size_t kLevel0TablesMin = 4;
  // LevelDB stops writes at twelve.
  static constexpr size_t kLevel0TablesMax = 10;
  // The load is high while each second brings this much, or about 3,000 puts.
  static constexpr uint64_t kBusyBytes = uint64_t{256} << 10;
  static constexpr uint64_t kBusyUs = 1'000'000;

  uint64_t busy_bytes_ = 0;
  uint64_t busy_until_us_ = 0;
  bool is_compacting_ = false;
};

}  // namespace keel::kv
