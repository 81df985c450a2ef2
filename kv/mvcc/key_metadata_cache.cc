#include "kv/mvcc/key_metadata_cache.h"

#include <sys/mman.h>

#include <algorithm>
#include <cstring>
#include <limits>
#include <span>
#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/mutant.h"

namespace keel::kv {

namespace {

// An entry consists of the key's length minus one (one byte), the key, and the numbers of its
// metadata: four revisions and ids, the value's size, and its file. If there is a file, the offset
// and the checksum follow.
constexpr size_t kKeyAt = 1;
constexpr size_t kNumbers = 6;
constexpr size_t kFirstBuckets = 1024;
// This bit of the length byte says that the entry was used since it was added or moved.
constexpr size_t kAgainBit = 0x80;

size_t ByteAt(const char* at) { return static_cast<unsigned char>(*at); }

size_t KeyBytesOf(const char* entry) { return (ByteAt(entry) & ~kAgainBit) + 1; }

// Reads a number that Put wrote, so it needs no validation.
uint64_t ReadNumber(const char** at) {
  uint64_t number = 0;
  for (int shift = 0;; shift += 7) {
    const uint64_t byte = ByteAt((*at)++);
    number |= (byte & 0x7f) << shift;
    if (byte < 0x80) return number;
  }
}

}  // namespace

KeyMetadataCache::KeyMetadataCache(size_t bytes_max)
    : buckets_max_(std::max<size_t>(1, bytes_max / sizeof(Bucket))) {
  static_assert(sizeof(Bucket) == kBucketBytes);
  static_assert(kEntryBytesMax <= std::numeric_limits<uint8_t>::max());
  Allocate(std::min(kFirstBuckets, buckets_max_));
}

// Accesses are random, so with small pages nearly each would also miss the processor's page table
// cache. The kernel may ignore the advice.
void KeyMetadataCache::Allocate(size_t bucket_count) {
  const size_t size_bytes = bucket_count * sizeof(Bucket);
  void* const zeros =
      ::mmap(nullptr, size_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  KEEL_CHECK(zeros != MAP_FAILED) << "cannot allocate the key metadata cache: out of memory";
  (void)::madvise(zeros, size_bytes, MADV_HUGEPAGE);
  bucket_count_ = bucket_count;
  buckets_ = {static_cast<Bucket*>(zeros), Unmap{size_bytes}};
}

void KeyMetadataCache::Unmap::operator()(Bucket* buckets) const { ::munmap(buckets, size_bytes); }

// Each bucket is split into a whole number of new ones, so its entries fit, and `changed_at` holds.
void KeyMetadataCache::Reserve(uint64_t keys) {
  keys_ = keys;
  if (!is_enlarged_) keys = std::min(keys, kSmallKeys);
  const std::lock_guard lock(mutex_);
  size_t count = bucket_count_;
  while (count * kKeysPerBucket < keys && 2 * count <= buckets_max_) count *= 2;
  if (count == bucket_count_) return;
  const auto old_memory = std::move(buckets_);
  const std::span<const Bucket> old_buckets(old_memory.get(), bucket_count_);
  Allocate(count);
  const size_t parts = count / old_buckets.size();
  for (size_t number = 0; number < old_buckets.size(); ++number) {
    const Bucket& old = old_buckets[number];
    for (size_t part = 0; part < parts && old.changed_at != 0; ++part) {
      buckets_[number * parts + part].changed_at = old.changed_at;
    }
    const char* entry = old.bytes;
    for (size_t i = 0; i < old.count; entry += old.lengths[i++]) {
      Append(PlaceOf({entry + kKeyAt, KeyBytesOf(entry)}).bucket, old.tags[i],
             {entry, old.lengths[i]});
    }
  }
}

KeyMetadataCache::Place KeyMetadataCache::PlaceOf(std::string_view key) const {
  const uint64_t hash = Checksum(key);
  // The upper half of the hash selects the bucket, and the lowest eight bits are the tag.
  return {.bucket = &buckets_[((hash >> 32) * bucket_count_) >> 32],
          .tag = static_cast<char>(hash)};
}

KeyMetadataCache::Spot KeyMetadataCache::FindIn(const Place& place, std::string_view key) {
  const Bucket& bucket = *place.bucket;
  Spot spot;
  for (; spot.number < bucket.count; ++spot.number) {
    if (bucket.tags[spot.number] == place.tag) {
      const char* entry = bucket.bytes + spot.at;
      if (KeyBytesOf(entry) == key.size() &&
          std::memcmp(entry + kKeyAt, key.data(), key.size()) == 0) {
        return spot;
      }
    }
    spot.at += bucket.lengths[spot.number];
  }
  return spot;
}

void KeyMetadataCache::Cut(Bucket* bucket, const Spot& spot) {
  const size_t length = bucket->lengths[spot.number];
  const size_t behind = spot.at + length;
  const size_t others = bucket->count - spot.number - 1;
  std::memmove(bucket->bytes + spot.at, bucket->bytes + behind, bucket->used - behind);
  std::memmove(bucket->tags + spot.number, bucket->tags + spot.number + 1, others);
  std::memmove(bucket->lengths + spot.number, bucket->lengths + spot.number + 1, others);
  bucket->used = static_cast<uint16_t>(bucket->used - length);
  --bucket->count;
}

void KeyMetadataCache::Append(Bucket* bucket, char tag, std::string_view entry) {
  entry.copy(bucket->bytes + bucket->used, entry.size());
  bucket->tags[bucket->count] = tag;
  bucket->lengths[bucket->count] = static_cast<uint8_t>(entry.size());
  bucket->used = static_cast<uint16_t>(bucket->used + entry.size());
  ++bucket->count;
}

void KeyMetadataCache::MakeRoom(Bucket* bucket, size_t bytes) {
  while (bucket->count == kEntriesMax || bucket->used + bytes > sizeof(bucket->bytes)) {
    const char tag = bucket->tags[0];
    const bool again = (ByteAt(bucket->bytes) & kAgainBit) != 0;
    char oldest[kEntryBytesMax];
    const std::string_view entry(oldest, bucket->lengths[0]);
    std::memcpy(oldest, bucket->bytes, entry.size());
    Cut(bucket, {});
    if (!again) continue;
    oldest[0] = static_cast<char>(ByteAt(oldest) & ~kAgainBit);
    Append(bucket, tag, entry);
  }
}

// Only the apply role moves the buckets, so it needs no lock to find one.
void KeyMetadataCache::PrefetchFront(std::string_view key) const {
  if (!Takes(key)) return;
  const Bucket* bucket = PlaceOf(key).bucket;
  __builtin_prefetch(bucket);
  __builtin_prefetch(bucket->lengths + kEntriesMax - 1);
}

void KeyMetadataCache::PrefetchEntry(std::string_view key) const {
  if (!Takes(key)) return;
  const std::lock_guard lock(mutex_);
  const Place place = PlaceOf(key);
  const Bucket& bucket = *place.bucket;
  size_t at = 0;
  for (size_t i = 0; i < bucket.count; ++i) {
    if (bucket.tags[i] == place.tag) {
      const char* entry = bucket.bytes + at;
      __builtin_prefetch(entry, 1);
      __builtin_prefetch(entry + bucket.lengths[i] - 1, 1);
      return;
    }
    at += bucket.lengths[i];
  }
  // A new entry is appended.
  __builtin_prefetch(bucket.bytes + at, 1);
  __builtin_prefetch(bucket.bytes + std::min(at + 2 * key.size(), sizeof(bucket.bytes)), 1);
}

std::optional<KeyMetadata> KeyMetadataCache::Find(std::string_view key) {
  const std::lock_guard lock(mutex_);
  return Lookup(key, /*marks=*/false);
}

std::optional<KeyMetadata> KeyMetadataCache::TryFind(std::string_view key) {
  const std::unique_lock lock(mutex_, std::try_to_lock);
  return lock.owns_lock() ? Lookup(key, /*marks=*/true) : std::nullopt;
}

std::optional<KeyMetadata> KeyMetadataCache::Lookup(std::string_view key, bool marks) {
  if (!Takes(key)) return std::nullopt;
  const Place place = PlaceOf(key);
  const Spot spot = FindIn(place, key);
  if (spot.number == place.bucket->count) return std::nullopt;
  char* const entry = place.bucket->bytes + spot.at;
  if (marks) *entry = static_cast<char>(ByteAt(entry) | kAgainBit);
  const char* next = entry + kKeyAt + key.size();
  uint64_t numbers[kNumbers] = {};
  for (uint64_t& number : numbers) number = ReadNumber(&next);
  KeyMetadata head{.mod = Revision(numbers[0]),
                   .create = Revision(numbers[1]),
                   .version = numbers[2],
                   .lease = LeaseId(numbers[3]),
                   .value_bytes = numbers[4]};
  if (numbers[5] == 0) return head;
  const uint64_t offset = ReadNumber(&next);
  head.pointer = {numbers[5], offset, static_cast<uint32_t>(head.value_bytes), DecodeFixed32(next)};
  return head;
}

void KeyMetadataCache::Put(std::string_view key, const KeyMetadata& head) {
  if (!Takes(key)) return;
  const std::lock_guard lock(mutex_);
  const Place place = PlaceOf(key);
  place.bucket->changed_at = std::max(place.bucket->changed_at, head.mod.value());
  Insert(place, key, head);
}

void KeyMetadataCache::Offer(std::string_view key, const KeyMetadata& head, Revision seen_at) {
  const std::unique_lock lock(mutex_, std::try_to_lock);
  if (!Takes(key) || !lock.owns_lock()) return;
  const Place place = PlaceOf(key);
  if (place.bucket->changed_at <= seen_at.value() || KEEL_MUTANT(kCachesOldVersion))
    Insert(place, key, head);
}

void KeyMetadataCache::Insert(const Place& place, std::string_view key, const KeyMetadata& head) {
  char bytes[kEntryBytesMax];
  bytes[0] = static_cast<char>(key.size() - 1);
  char* end = bytes + kKeyAt + key.copy(bytes + kKeyAt, key.size());
  for (const uint64_t number : {head.mod.value(), head.create.value(), head.version,
                                head.lease.value(), head.value_bytes, head.pointer.file}) {
    end = EncodeVarint64(end, number);
  }
  if (head.pointer.file != 0) {
    end = EncodeVarint64(end, head.pointer.offset);
    EncodeFixed32(end, head.pointer.checksum);
    end += sizeof(uint32_t);
  }
  const std::string_view entry(bytes, static_cast<size_t>(end - bytes));
  Bucket& bucket = *place.bucket;
  if (const Spot spot = FindIn(place, key); spot.number != bucket.count) {
    if (bucket.lengths[spot.number] == entry.size()) {
      bytes[0] = static_cast<char>(ByteAt(bytes) | kAgainBit);
      entry.copy(bucket.bytes + spot.at, entry.size());
      return;
    }
    Cut(&bucket, spot);
  }
  MakeRoom(&bucket, entry.size());
  Append(&bucket, place.tag, entry);
}

void KeyMetadataCache::Erase(std::string_view key, Revision at) {
  if (!Takes(key)) return;
  const std::lock_guard lock(mutex_);
  const Place place = PlaceOf(key);
  place.bucket->changed_at = std::max(place.bucket->changed_at, at.value());
  if (const Spot spot = FindIn(place, key); spot.number != place.bucket->count) {
    Cut(place.bucket, spot);
  }
}

}  // namespace keel::kv
