// A cache of the newest versions of keys that were written or read recently, without their values.
// A put or a get that finds its key here does not search the engine.
//
// An entry takes about 33 bytes, because it has a hash instead of the key. A secret makes the hash
// unpredictable, and a lookup mistakes another key for its own with a chance below 2^-90.
//
// Buckets have a fixed size and contain packed entries, the oldest first. The front of a bucket,
// which fits in a few cache lines, has the positions of its entries. A full bucket drops its oldest
// entry, but if that entry was used again, it first becomes the newest, once.
//
// Keys that are only created gain nothing from the cache, so it grows only after many misses, or
// when the store is so large that filling the cache later would take many seconds.
//
// The cache may drop entries at any time but is never outdated: the apply role adds each key that
// it writes and erases each key that it deletes, before a view shows the change. Any thread may
// call the functions for readers; they give up if another thread uses the cache for long.
#pragma once

#include <atomic>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <utility>

#include "base/mutex.h"
#include "kv/index/huge_array.h"
#include "kv/index/layout.h"
#include "kv/index/sip_hash.h"

namespace keel::kv {

class KeyCache {
 public:
  // The secret must be random wherever strangers can choose keys.
  explicit KeyCache(size_t bytes_max, const Bits128& secret = {});

  // Any thread may call it. The other functions take its result instead of the key.
  [[nodiscard]] Bits128 HashOf(std::string_view key) const { return SipHash(key, secret_); }

  // ---- for the apply role ----
  void SetKeysInStore(uint64_t keys) { keys_ = keys; }
  // Empties the cache and gives it room for more keys than the store has, up to `bytes_max`.
  void Enlarge();
  [[nodiscard]] std::optional<KeyMetadata> Find(const Bits128& key_hash);
  void Put(const Bits128& key_hash, const KeyMetadata& head);
  void Erase(const Bits128& key_hash, Revision at);

  // ---- for any thread ----
  // Frees enlarged_bytes(). The cache then does not want enlarging before AllowGrowth is called.
  void Shrink();
  void AllowGrowth() { may_grow_ = true; }
  [[nodiscard]] size_t enlarged_bytes() const {
    return is_enlarged() ? bucket_count_ * kBucketBytes : 0;
  }

  // ---- for readers ----
  // The result may be newer than the reader's view.
  [[nodiscard]] std::optional<KeyMetadata> TryFind(const Bits128& key_hash);
  // Adds the version that was the newest at `seen_at`, unless the key may have changed since.
  void Offer(const Bits128& key_hash, const KeyMetadata& head, Revision seen_at);
  // Offers many keys, and waits for the cache if necessary.
  void OfferAll(std::span<const std::pair<Bits128, KeyMetadata>> keys, Revision seen_at);
  // Counts a key that exists and was not found here.
  void CountMiss() { ++misses_; }
  [[nodiscard]] uint64_t misses() const { return misses_; }
  // The records of a smaller store are usually in memory, so a search does not wait for the disk.
  [[nodiscard]] bool is_store_large() const { return keys_ > 1'300'000; }
  [[nodiscard]] bool is_enlarged() const { return bucket_count_ > kFirstBuckets; }
  [[nodiscard]] bool fits_most_keys() const { return keys_ <= 2 * bucket_count_ * kKeysPerBucket; }
  [[nodiscard]] bool wants_enlarging() const;

 private:
  static constexpr uint64_t kKeysPerBucket = 22;
  static constexpr size_t kFirstBuckets = 1024;
  // Large enough that few buckets overflow while others have room: keys spread less evenly over
  // small buckets, and each dropped key costs its next put a seek.
  static constexpr size_t kBucketBytes = 1024;
  // More ordinary entries than fit in a bucket.
  static constexpr size_t kEntriesMax = 48;
  static constexpr size_t kFrontBytes =
      sizeof(uint64_t) + sizeof(uint16_t) + sizeof(uint8_t) + 2 * kEntriesMax;

  struct alignas(64) Bucket {
    uint64_t changed_at;     // no key of the bucket has changed after this revision
    uint16_t used;           // bytes of `bytes` in use
    uint8_t count;           // number of entries
    char tags[kEntriesMax];  // parts of the hashes; other keys of the bucket mostly differ here
    uint8_t lengths[kEntriesMax];  // length of each entry in bytes, and the bit kUsedAgain
    char bytes[kBucketBytes - kFrontBytes];
  };
  // The parts of a key's hash.
  struct Hash {
    uint32_t bucket;
    char tag;
    char rest[11];
  };
  // The number of an entry and its offset in the bucket.
  struct Spot {
    size_t number = 0;
    size_t at = 0;
  };

  [[nodiscard]] static Hash Split(const Bits128& key_hash) { return std::bit_cast<Hash>(key_hash); }
  // Returns the position of the key's entry, or the end of all entries if it has none.
  [[nodiscard]] static Spot FindIn(const Bucket& bucket, const Hash& hash);
  static void RemoveAt(Bucket* bucket, const Spot& spot);
  // Requires enough room for the entry.
  static void Append(Bucket* bucket, char tag, std::string_view entry);
  // Drops the oldest entries until an entry of `bytes` bytes fits. A bucket has room for several of
  // the largest entries.
  static void MakeRoom(Bucket* bucket, size_t bytes);
  static void Insert(Bucket* bucket, const Hash& hash, const KeyMetadata& head);

  void ReplaceBuckets(size_t count);
  [[nodiscard]] Bucket& BucketOf(const Hash& hash) const KEEL_REQUIRES(mutex_);
  void InsertIfNewest(const Hash& hash, const KeyMetadata& head, Revision seen_at)
      KEEL_REQUIRES(mutex_);
  [[nodiscard]] Bucket& BucketToChange(const Hash& hash, Revision at) KEEL_REQUIRES(mutex_);
  [[nodiscard]] std::optional<KeyMetadata> Lookup(const Hash& hash, bool marks)
      KEEL_REQUIRES(mutex_);

  const size_t buckets_max_;
  const Bits128 secret_;
  std::atomic<uint64_t> keys_ = 0;
  std::atomic<uint64_t> misses_ = 0;  // since the last Enlarge
  std::atomic<size_t> bucket_count_;  // changes only with the mutex
  std::atomic<bool> may_grow_ = true;
  mutable Mutex mutex_;
  HugeArray<Bucket> buckets_ KEEL_GUARDED_BY(mutex_);
  Revision last_change_ KEEL_GUARDED_BY(mutex_);
  // The buckets know nothing of the changes up to this one.
  Revision emptied_at_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::kv
