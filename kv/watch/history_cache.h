// Lets the watchers that catch up share their reads of the revision index.
//
// The first watcher that needs a revision reads a chunk of the index from there on. A chunk has the
// changed keys in sorted order, and no values. So any later watcher finds its own changes with two
// binary searches and a pass over small numbers, wherever it starts. The history never changes, so
// a chunk is valid for every view that has its revisions.
//
// At the limit of its memory, the cache drops the oldest revisions, except for the chunks that were
// used last: watchers that move through a longer history together still share each chunk. Any
// thread may use it. It holds its lock neither while it reads the engine nor while it searches.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/mutex.h"
#include "base/result.h"
#include "kv/read/read_view.h"

namespace keel::kv {

struct HistoryExtent;

class HistoryCache {
 public:
  struct Options {
    size_t bytes_max = 0;
    size_t revision_bytes_max = SIZE_MAX;  // see WatchHub::Options
  };
  explicit HistoryCache(const Options& options)
      : bytes_max_(options.bytes_max), revision_bytes_max_(options.revision_bytes_max) {}

  // Reads the events of `keys` in whole revisions from `from` on, until they reach `bytes_max`, and
  // sets *next to the first revision not read. It also stops after about one chunk of other
  // changes. Requires from <= view.revision().
  // Returns OUT_OF_RANGE if it has stopped because the revision *next is too large.
  Status Read(const ReadView& view, Revision from, size_t bytes_max, const KeyRange& keys,
              std::vector<RevisionEvents>* found, Revision* next,
              std::optional<EventKind> left_out = {});

  // The same from the queue of a kept prefix, which must have the revisions from `from` to
  // extent.queued. Few watchers come back that late, so nothing is cached.
  Status ReadKept(const ReadView& view, const HistoryExtent& extent, Revision from,
                  size_t bytes_max, const KeyRange& keys, std::vector<RevisionEvents>* found,
                  Revision* next, std::optional<EventKind> left_out) const;

  // Frees the memory if many revisions have been made since the last Read.
  void DropIfUnused(Revision current);
  void Clear();

  [[nodiscard]] size_t size_bytes() const;

 private:
  class Chunk;
  struct Entry {
    std::shared_ptr<const Chunk> chunk;
    uint64_t used_at = 0;  // the value of uses_ then
  };

  // Returns a chunk that has the revision.
  [[nodiscard]] Result<std::shared_ptr<const Chunk>> ChunkAt(const ReadView& view, Revision at);
  void Keep(std::shared_ptr<const Chunk> chunk);

  const size_t bytes_max_;
  const size_t revision_bytes_max_;
  mutable Mutex mutex_;
  // By the revision after their last one; they do not overlap.
  std::map<Revision, Entry> chunks_ KEEL_GUARDED_BY(mutex_);
  size_t size_bytes_ KEEL_GUARDED_BY(mutex_) = 0;
  uint64_t uses_ KEEL_GUARDED_BY(mutex_) = 0;
  Revision read_at_ KEEL_GUARDED_BY(mutex_);  // the revision of the store at the last Read
};

}  // namespace keel::kv
