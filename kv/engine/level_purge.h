// Notices reads that pass many of LevelDB's hidden records, and decides when to remove these.
//
// LevelDB keeps tombstones and overwritten records until it happens to compact their SSTables. An
// iterator passes them within one step, and tells nobody. But it compares keys meanwhile, so the
// engine counts the comparisons. When reads have wasted some tens of milliseconds, the engine
// rewrites the SSTables at the place of the last one in the background. That is a purge. A
// WasteMeter belongs to one iterator; any thread may use the other classes.
#pragma once

#include <leveldb/comparator.h>
#include <leveldb/slice.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "base/magic.h"
#include "base/mutex.h"

namespace keel::kv {

// LevelDB's own order of keys. Its name identifies the format of the store.
class CountingComparator final : public leveldb::Comparator {
 public:
  // Returns the number of comparisons on this thread so far.
  [[nodiscard]] static uint64_t count() { return count_; }

  int Compare(const leveldb::Slice& a, const leveldb::Slice& b) const override {
    ++count_;
    return a.compare(b);
  }
  const char* Name() const override { return magic::kStore; }
  void FindShortestSeparator(std::string* start, const leveldb::Slice& limit) const override {
    plain_->FindShortestSeparator(start, limit);
  }
  void FindShortSuccessor(std::string* key) const override { plain_->FindShortSuccessor(key); }

 private:
  static inline constinit thread_local uint64_t count_ = 0;
  const leveldb::Comparator* const plain_ = leveldb::BytewiseComparator();
};

// Adds up the comparisons of an iterator beyond those that a few hidden records for each step
// would explain. The Add functions return that sum once it is worth reporting, and 0 otherwise.
class WasteMeter {
 public:
  // These take a few hundred microseconds.
  static constexpr uint64_t kReportedMin = 10'000;

  [[nodiscard]] uint64_t AddSeek(uint64_t comparisons) { return Add(comparisons, kSeekMax); }
  // A step back in the write buffer is a search from its top.
  [[nodiscard]] uint64_t AddPrev(uint64_t comparisons) {
    return Add(comparisons, kRecordsPerStepMax * per_record_ + kSkipListSearchMax);
  }
  [[nodiscard]] uint64_t AddNext(uint64_t comparisons) {
    per_record_ = std::clamp<uint64_t>(comparisons, 1, per_record_);
    return Add(comparisons, kRecordsPerStepMax * per_record_);
  }

  // Estimates the hidden records that have caused all such comparisons.
  [[nodiscard]] uint64_t hidden() const { return excess_ / kComparisonsPerHidden; }

 private:
  static constexpr uint64_t kComparisonsPerHidden = 4;
  static constexpr uint64_t kSeekMax = 500;
  static constexpr uint64_t kSkipListSearchMax = 48;
  static constexpr uint64_t kRecordsPerStepMax = 5;

  [[nodiscard]] uint64_t Add(uint64_t comparisons, uint64_t allowed) {
    excess_ += std::max(comparisons, allowed) - allowed;
    wasted_ = std::max(wasted_ + comparisons, allowed) - allowed;
    return wasted_ < kReportedMin ? 0 : std::exchange(wasted_, 0);
  }

  // Each record costs a comparison for each of about this many sources, which the cheapest step
  // tells.
  uint64_t per_record_ = 16;
  uint64_t wasted_ = 0;
  uint64_t excess_ = 0;
};

class PurgeSchedule {
 public:
  struct Waste {
    uint64_t comparisons = 0;
    uint64_t now_us = 0;
  };
  // Returns true if a purge should begin. The caller must then call End.
  [[nodiscard]] bool Begin(const Waste& waste) {
    const MutexLock lock(&mutex_);
    wasted_comparisons_ += waste.comparisons;
    if (wasted_comparisons_ < kWastedComparisonsMax || waste.now_us < next_us_) return false;
    begun_us_ = waste.now_us;
    next_us_ = UINT64_MAX;
    return true;
  }
  void End(uint64_t now_us) {
    const MutexLock lock(&mutex_);
    wasted_comparisons_ = 0;
    next_us_ = now_us + kPauseFactor * (now_us - begun_us_);
  }

 private:
  static constexpr uint64_t kWastedComparisonsMax = 1'000'000;
  // A purge achieves nothing while a snapshot needs the records. So purges get a fifth of the time
  // at most.
  static constexpr uint64_t kPauseFactor = 4;

  Mutex mutex_;
  uint64_t wasted_comparisons_ KEEL_GUARDED_BY(mutex_) = 0;
  uint64_t begun_us_ KEEL_GUARDED_BY(mutex_) = 0;
  uint64_t next_us_ KEEL_GUARDED_BY(mutex_) = 0;
};

}  // namespace keel::kv
