// Caches frequently read values. That saves a get a system call or a search of LevelDB.
//
// A value is identified by the hash of its key and by its revision. It never changes, so writes do
// not touch this cache. A value enters at its second read, so that keys that are read only once do
// not push the others out.
//
// The values lie in a ring, each after its id, and new ones overwrite the oldest. The ring is
// written in ascending order, so a value is intact as long as its id is. An index has the offsets
// of the values, and the revisions of those that were read once. Any thread may use the cache.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/mutex.h"
#include "kv/index/huge_array.h"
#include "kv/index/sip_hash.h"

namespace keel::kv {

class ValueCache {
 public:
  // The index takes another 3%.
  explicit ValueCache(size_t ring_bytes);

  // A small store uses only a part of the ring, because old versions would fill the rest. The
  // index grows with that part, which empties the cache. Only one thread may call this.
  void SetStoreBytes(uint64_t live_bytes);

  struct Id {
    Bits128 key_hash;  // clients must not be able to compute it
    Revision mod;
  };
  // Copies the value to *value if the cache has it.
  [[nodiscard]] bool Find(const Id& id, std::string* value);
  // Reports a value that Find has missed.
  void Offer(const Id& id, std::string_view value);

  // Returns the memory that Clear frees.
  [[nodiscard]] size_t size_bytes() const { return touched_bytes_; }
  void Clear();

 private:
  struct Slot {
    uint16_t tag;          // a part of the key's hash
    uint16_t value_bytes;  // 0 if the value was read only once
    uint32_t offset;       // in the ring, or else a part of the revision
  };
  // The slot that was used last comes first.
  using Line = std::array<Slot, 8>;

  [[nodiscard]] Line& LineOf(const Bits128& key_hash) const KEEL_REQUIRES(mutex_) {
    return index_[(key_hash[0] >> 32) * line_count_ >> 32];
  }
  // Takes over the oldest slot if the key has none.
  [[nodiscard]] Slot& Touch(const Bits128& key_hash) KEEL_REQUIRES(mutex_);
  void Append(const Id& id, std::string_view value, Slot* slot) KEEL_REQUIRES(mutex_);

  const size_t ring_bytes_;
  std::atomic<size_t> line_count_;  // changes only with the mutex
  std::atomic<size_t> used_bytes_max_ = ring_bytes_;
  std::atomic<size_t> touched_bytes_ = 0;  // of the ring; changes only with the mutex
  mutable Mutex mutex_;
  HugeArray<Line> index_ KEEL_GUARDED_BY(mutex_);
  HugeArray<char> ring_ KEEL_GUARDED_BY(mutex_);
  size_t end_ KEEL_GUARDED_BY(mutex_) = 0;  // of the newest value
};

}  // namespace keel::kv
