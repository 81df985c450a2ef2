// A cache of the newest versions of keys that were written or read recently, without their values.
// A put or a get that finds its key here does not search the engine.
//
// Buckets have a fixed size and contain packed entries, the oldest first. The front of a bucket,
// which fits in a few cache lines, has the positions of its entries. A full bucket drops its oldest
// entry, but if that entry was used again, it first becomes the newest, once.
//
// Keys that are only created gain nothing from the cache, so it stays small until it has missed as
// many keys as it has room for, or until the keys are too many to read them all in later. After
// Enlarge it grows with the number of keys, up to a limit.
//
// The cache may drop entries at any time but is never outdated: the apply role adds each key that
// it writes and erases each key that it deletes, before a view shows the change. Any thread may
// call the functions for readers; they do nothing while another thread uses the cache.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "base/coding.h"
#include "kv/mvcc/layout.h"

namespace keel::kv {

class KeyMetadataCache {
 public:
  explicit KeyMetadataCache(size_t bytes_max);

  // ---- for the apply role ----
  // Makes room for this many keys of ordinary length, if the limit allows it.
  void Reserve(uint64_t keys);
  // Raises the limit of Reserve to `bytes_max`.
  void Enlarge() { is_enlarged_ = true; }
  // Prefetch the data that Find will read, because this cache is larger than the processor's.
  // PrefetchFront loads the front of the key's bucket, and PrefetchEntry then loads the entry.
  void PrefetchFront(std::string_view key) const;
  void PrefetchEntry(std::string_view key) const;
  [[nodiscard]] std::optional<KeyMetadata> Find(std::string_view key);
  void Put(std::string_view key, const KeyMetadata& head);
  void Erase(std::string_view key, Revision at);

  // ---- for readers ----
  // The result may be newer than the reader's view.
  [[nodiscard]] std::optional<KeyMetadata> TryFind(std::string_view key);
  // Adds the version that was the newest at `seen_at`, unless the key may have changed since.
  void Offer(std::string_view key, const KeyMetadata& head, Revision seen_at);
  // Returns whether the last Reserve has asked for more keys than `bytes_max` allows.
  [[nodiscard]] bool is_too_small() const { return keys_ > buckets_max_ * kKeysPerBucket; }
  // Counts a key that exists and was not found here.
  void CountMiss() { ++misses_; }
  [[nodiscard]] uint64_t misses() const { return misses_; }
  [[nodiscard]] bool wants_enlarging() const {
    return !is_enlarged_ && keys_ > kSmallKeys && (misses_ >= kSmallKeys || is_too_small());
  }
  [[nodiscard]] bool is_enlarged() const { return is_enlarged_; }
  // Returns whether most keys would stay if all were added. Reserve leaves half of a bucket free.
  [[nodiscard]] bool fits_most_keys() const { return keys_ <= 2 * buckets_max_ * kKeysPerBucket; }

 private:
  static constexpr uint64_t kKeysPerBucket = 10;
  // The limits before Enlarge.
  static constexpr size_t kSmallBuckets = 2048;
  static constexpr uint64_t kSmallKeys = kSmallBuckets * kKeysPerBucket;
  // Longer keys would leave room for too few entries in a bucket.
  static constexpr size_t kKeyBytesMax = 128;
  // Large enough that few buckets overflow while others have room: keys spread less evenly over
  // small buckets, and each dropped key costs its next put a seek.
  static constexpr size_t kBucketBytes = 1024;

  // More ordinary entries than fit in a bucket.
  static constexpr size_t kEntriesMax = 40;
  static constexpr size_t kEntryBytesMax =
      1 + kKeyBytesMax + 7 * kVarint64BytesMax + sizeof(uint32_t);
  static constexpr size_t kFrontBytes =
      sizeof(uint64_t) + sizeof(uint16_t) + sizeof(uint8_t) + 2 * kEntriesMax;

  struct alignas(64) Bucket {
    uint64_t changed_at;     // no key of the bucket has changed after this revision
    uint16_t used;           // bytes of `bytes` in use
    uint8_t count;           // number of entries
    char tags[kEntriesMax];  // parts of the hashes; other keys of the bucket mostly differ here
    uint8_t lengths[kEntriesMax];  // length of each entry in bytes
    char bytes[kBucketBytes - kFrontBytes];
  };
  struct Unmap {
    size_t size_bytes;
    void operator()(Bucket* buckets) const;
  };
  struct Place {
    Bucket* bucket = nullptr;
    char tag = 0;
  };
  // The number of an entry and its offset in the bucket.
  struct Spot {
    size_t number = 0;
    size_t at = 0;
  };

  [[nodiscard]] static bool Takes(std::string_view key) {
    return !key.empty() && key.size() <= kKeyBytesMax;
  }
  [[nodiscard]] Place PlaceOf(std::string_view key) const;
  // Returns the position of the key's entry, or the end of all entries if it has none.
  [[nodiscard]] static Spot FindIn(const Place& place, std::string_view key);
  static void Cut(Bucket* bucket, const Spot& spot);
  // Requires enough room for the entry.
  static void Append(Bucket* bucket, char tag, std::string_view entry);
  // Drops the oldest entries until an entry of `bytes` bytes fits. A bucket has room for several of
  // the largest entries.
  static void MakeRoom(Bucket* bucket, size_t bytes);

  // These require the mutex.
  void Allocate(size_t bucket_count);
  [[nodiscard]] std::optional<KeyMetadata> Lookup(std::string_view key, bool marks);
  static void Insert(const Place& place, std::string_view key, const KeyMetadata& head);

  const size_t buckets_max_;
  std::atomic<uint64_t> keys_ = 0;  // of the last Reserve
  std::atomic<uint64_t> misses_ = 0;
  std::atomic<bool> is_enlarged_ = false;
  mutable std::mutex mutex_;  // guards the members below and the buckets
  size_t bucket_count_ = 0;
  std::unique_ptr<Bucket[], Unmap> buckets_;
};

}  // namespace keel::kv
