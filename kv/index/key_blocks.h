// Divides the keys into blocks and knows how many keys each block had at recent revisions. So a
// count adds up blocks, and walks over the keys only at the two ends of its range. A block in which
// keys are created also has a Bloom filter, so that a put of a new key need not search the engine.
//
// For n keys there are about 4 * sqrt(n) blocks. Any thread may call Count. All other functions
// belong to the KeyMap, on the apply role.
#pragma once

#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/coding.h"
#include "base/mutex.h"
#include "kv/command/types.h"
#include "kv/index/key_source.h"

namespace keel::kv {

class KeyBlocks {
 public:
  struct Options {
    size_t block_keys_min = 0;
    size_t filter_bytes_max = 0;
  };
  // `revision` is that of the store.
  KeyBlocks(const Options& options, Revision revision)
      : options_(options), creations_known_after_(revision) {}

  [[nodiscard]] CountedKeys Count(const KeyRange& keys, Revision at) const;

  // Fills new blocks. It takes the newest version of each key, in the order of the keys.
  void Append(std::string_view key, Revision mod, bool is_live);
  // Adds the changes of a batch, before a view shows them.
  void Update(std::span<const EventView> events);
  // Returns a block that has grown too large. The caller passes its keys to Split. Like
  // BuildFilter, that changes nothing if the cursor fails.
  [[nodiscard]] std::optional<KeyRange> TakeLargeBlock();
  void Split(const KeyRange& block, Revision compacted, KeyCursor* keys);
  // Forgets the compacted history and idle filters, and joins neighbours that have few keys left.
  // Requires that TakeLargeBlock has no more blocks.
  void Shrink(Revision compacted);

  // Returns false only if the key does not exist at the last Update.
  [[nodiscard]] bool MayExist(std::string_view key);
  // Counts a search that has not found the key. Returns its block once such searches have cost as
  // much as a filter would. The caller then passes the block's keys to BuildFilter.
  [[nodiscard]] std::optional<KeyRange> CountMiss(std::string_view key);
  void BuildFilter(const KeyRange& block, KeyCursor* keys);

  [[nodiscard]] size_t size() const;
  [[nodiscard]] uint64_t live_keys() const { return live_keys_; }
  // The encoding has the newest counts, but neither their history nor the filters.
  void Encode(std::string* out) const;
  [[nodiscard]] bool Decode(ByteReader* reader);

  void CheckInvariants() const;

 private:
  struct Block {
    uint64_t live_keys = 0;
    // The count is known from `base` on. The two lists have the revisions at which keys were
    // created and deleted since, ascending, as distances from `base`.
    Revision base;
    std::vector<uint32_t> created;
    std::vector<uint32_t> deleted;
    bool is_large = false;

    std::vector<uint64_t> filter;  // may be empty
    uint64_t filter_room = 0;      // the number of further keys that it can take
    bool is_filter_used = false;   // since the last Shrink
    uint64_t misses = 0;           // while there is no filter

    [[nodiscard]] uint64_t CountAt(Revision at) const;
    [[nodiscard]] Revision LastDeletion() const;
    [[nodiscard]] Revision LastChange() const;
    void ForgetBefore(Revision revision);
    void LimitHistory(size_t changes_max);
    void Join(Block next);
  };
  using Blocks = std::map<std::string, Block, std::less<>>;

  [[nodiscard]] Blocks::iterator BlockOf(std::string_view key) KEEL_REQUIRES(mutex_) {
    return std::prev(blocks_.upper_bound(key));
  }
  void Add(std::string_view key, Revision revision, bool is_creation) KEEL_REQUIRES(mutex_);
  void DropFilter(Block* block);
  [[nodiscard]] KeyRange RangeOf(Blocks::const_iterator block) const KEEL_REQUIRES(mutex_);
  [[nodiscard]] size_t BlockKeys() const;

  const Options options_;
  mutable Mutex mutex_;
  // By their first key; the first block begins at the empty key.
  Blocks blocks_ KEEL_GUARDED_BY(mutex_) = {{"", Block()}};
  std::vector<std::string> large_;
  uint64_t live_keys_ = 0;
  size_t filter_bytes_ = 0;
  // A copy from etcd can replace a key by a new one without a deletion. After this revision, the
  // create revision of a key is the moment at which it raised the count.
  Revision creations_known_after_;
};

}  // namespace keel::kv
