// Batches that wait in memory, sorted by key, until the engine passes them to LevelDB together.
//
// LevelDB's write buffer is a skip list of many megabytes. A random key misses the processor's
// cache about fifteen times on its way into it; a key that follows a near neighbour misses it a few
// times.
//
// Each batch becomes a sorted run, and runs of similar size are merged, so n records are in about
// log n runs. An object never changes, and any thread may read it. Copies share their runs.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "kv/engine/engine.h"
#include "kv/engine/write_batch.h"

namespace keel::kv {

class SortedRuns {
 public:
  struct Record {
    std::string_view key;
    std::string_view value;  // without data() for a deletion

    [[nodiscard]] bool is_deletion() const { return value.data() == nullptr; }
  };

  // Returns these records and those of the batch.
  [[nodiscard]] SortedRuns With(const WriteBatch& batch) const;

  // Returns the same records, but marked, so that WithoutMarked can remove them later.
  [[nodiscard]] SortedRuns Marked() const;
  [[nodiscard]] SortedRuns WithoutMarked() const;

  // Returns the newest record of the key, or null. It lives as long as this object.
  [[nodiscard]] const Record* Find(std::string_view key) const;
  // Returns an iterator that shows these records on top of the older ones. It may call
  // `iterate_older` twice, and both iterators must show the same records.
  using IteratorFactory = std::function<std::unique_ptr<EngineIterator>()>;
  [[nodiscard]] std::unique_ptr<EngineIterator> Over(IteratorFactory iterate_older) const;
  // Adds the newest record of each key, the highest key first. LevelDB searches its write buffer
  // from the lowest key, so in this order no record has to pass the others of its batch.
  void AddTo(WriteBatch* batch) const;

  [[nodiscard]] bool empty() const { return runs_.empty(); }
  // Returns the size of the keys and values in memory, including those that newer ones hide.
  [[nodiscard]] size_t size_bytes() const;

 private:
  struct Run;
  class Iterator;
  using RunPtr = std::shared_ptr<const Run>;

  [[nodiscard]] static RunPtr Sort(const WriteBatch& batch);
  [[nodiscard]] static RunPtr Merge(const Run& older, const Run& newer);

  std::vector<RunPtr> runs_;  // the oldest first
  size_t marked_ = 0;         // the number of runs at the front that are marked
};

}  // namespace keel::kv
