// Divides the keys into blocks and knows how many keys each block had at each revision. So a count
// adds up blocks, and walks over the keys only at the two ends of its range. Each block also has a
// Bloom filter of its keys, so that a put of a new key need not search the engine.
//
// The blocks are only in memory. Apply keeps them exact, and Rebuild reads them from the engine:
// after a start, when a filter is full, and when a count has had to walk over a block that has
// doubled. A block is unknown until Rebuild has read it, and counts walk over it. For n keys there
// are at most about 2 * sqrt(n) blocks; filters and histories have fixed budgets.
// Any thread may use the object, but only one at a time may call Rebuild.
#pragma once

#include <atomic>
#include <cstdint>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "kv/command/types.h"
#include "kv/engine/engine.h"
#include "kv/index/dead_ranges.h"
#include "kv/index/key_source.h"
#include "kv/index/layout.h"
#include "kv/index/state.h"

namespace keel::kv {

class KeyBlocks {
 public:
  KeyBlocks(const StoreState& state, size_t block_keys_min);

  // Adds the changes of a batch: after the engine has them, and before a view shows them.
  void Update(std::span<const EventView> events, const StoreState& state);
  // Returns false only if the key does not exist at the last Update.
  [[nodiscard]] bool MayExist(std::string_view key) const;

  [[nodiscard]] CountedKeys Count(const KeyRange& keys, Revision at) const;

  // Update keeps these true, and Rebuild finds them before a client's read has to.
  [[nodiscard]] DeadRanges* dead_ranges() const { return &dead_ranges_; }

  [[nodiscard]] bool needs_rebuild() const { return needs_rebuild_.load(); }
  // Reads a few thousand keys from the engine, if a block needs it.
  Status Rebuild(Engine* engine);
  [[nodiscard]] size_t block_count() const;

 private:
  struct Block {
    bool is_known = false;
    uint64_t live_keys = 0;
    uint64_t keys = 0;      // number of keys, including deleted ones
    uint64_t keys_max = 0;  // the block is rebuilt at this number
    // The count is known from `base` on. The two lists have the revisions at which keys were
    // created and deleted since, ascending, as distances from `base`.
    Revision base;
    std::vector<uint32_t> created;
    std::vector<uint32_t> deleted;
    std::vector<uint64_t> filter;

    [[nodiscard]] uint64_t CountAt(Revision at) const;
    void ForgetBefore(Revision revision);
    void LimitHistory(size_t changes_max);
    void AddToFilter(uint64_t hash);
  };
  using Blocks = std::map<std::string, Block, std::less<>>;
  struct Change {
    std::string key;
    Revision revision;
    bool is_creation = false;
  };
  // The block that is being read, and the changes of its keys meanwhile.
  struct Reading {
    KeyRange keys;
    std::vector<Change> changes;
  };
  class Reader;

  [[nodiscard]] Blocks::iterator BlockOf(std::string_view key) KEEL_REQUIRES(mutex_) {
    return std::prev(blocks_.upper_bound(key));
  }
  void Add(Blocks::iterator at, std::string_view key, Revision revision, bool is_creation)
      KEEL_REQUIRES(mutex_);
  void MergeSmallBlocks() KEEL_REQUIRES(mutex_);
  [[nodiscard]] KeyRange RangeOf(Blocks::const_iterator block) const KEEL_REQUIRES(mutex_);
  [[nodiscard]] size_t BlockKeys() const KEEL_REQUIRES(mutex_);

  const size_t block_keys_min_;
  mutable DeadRanges dead_ranges_;
  mutable Mutex mutex_;
  // By their first key; the first block begins at the empty key.
  Blocks blocks_ KEEL_GUARDED_BY(mutex_);
  mutable std::set<std::string> to_rebuild_ KEEL_GUARDED_BY(mutex_);
  std::optional<Reading> reading_ KEEL_GUARDED_BY(mutex_);
  Revision revision_ KEEL_GUARDED_BY(mutex_);
  Revision compacted_ KEEL_GUARDED_BY(mutex_);
  // The compacted revision at the last MergeSmallBlocks.
  Revision merged_at_ KEEL_GUARDED_BY(mutex_);
  uint64_t live_keys_ KEEL_GUARDED_BY(mutex_) = 0;
  mutable std::atomic<bool> needs_rebuild_ = false;
};

}  // namespace keel::kv
