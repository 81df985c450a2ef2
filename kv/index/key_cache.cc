#include "kv/index/key_cache.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/coding.h"
#include "base/mutant.h"

namespace keel::kv {

namespace {

// An entry consists of the rest of the hash and these numbers: the revision, its distance from the
// key's creation, the version, the lease, the value's size, and twice its file, plus one if a
// deadline follows. If there is a file, the offset and the checksum come last.
constexpr size_t kHashBytes = 11;
constexpr size_t kNumbers = 6;
constexpr size_t kCacheEntryBytesMax =
    kHashBytes + (kNumbers + 2) * kVarint64BytesMax + sizeof(uint32_t);
// This bit of a length says that the entry was used since it was added or moved.
constexpr uint8_t kUsedAgain = 0x80;
static_assert(kCacheEntryBytesMax < kUsedAgain);
constexpr uint64_t kMissesBeforeEnlarging = 20'000;

size_t LengthOf(uint8_t length) { return length & (kUsedAgain - 1U); }

// A thread holds the mutex for less time than a search of the engine takes, unless it is preempted.
bool TryLockSpinning(Mutex* mutex) KEEL_TRY_ACQUIRE(true, mutex) {
  constexpr int kTriesMax = 200;
  for (int tries = 0; tries < kTriesMax; ++tries) {
    if (mutex->TryLock()) return true;
  }
  return false;
}

// Reads a number that Insert wrote, so it needs no validation.
uint64_t ReadNumber(const char** at) {
  uint64_t number = 0;
  for (int shift = 0;; shift += 7) {
    const uint64_t byte = static_cast<uint8_t>(*(*at)++);
    number |= (byte & 0x7f) << shift;
    if (byte < 0x80) return number;
  }
}

}  // namespace

KeyCache::KeyCache(size_t bytes_max, const Bits128& secret)
    : buckets_max_(std::max<size_t>(1, bytes_max / sizeof(Bucket))),
      secret_(secret),
      bucket_count_(std::min(kFirstBuckets, buckets_max_)),
      buckets_(MakeHugeArray<Bucket>(bucket_count_)) {
  static_assert(sizeof(Bucket) == kBucketBytes && sizeof(Hash::rest) == kHashBytes);
}

bool KeyCache::wants_enlarging() const {
  if (keys_ <= bucket_count_ * kKeysPerBucket || bucket_count_ == buckets_max_) return false;
  return may_grow_ && (misses_ >= kMissesBeforeEnlarging || is_store_large());
}

// Moving millions of entries would stop all writes for a second, and need both copies in memory.
void KeyCache::Enlarge() {
  // A large store grows in large steps, because each step reads all keys again.
  const uint64_t keys = is_store_large() ? 3 * keys_ : 3 * keys_ / 2;
  ReplaceBuckets(std::clamp<size_t>(keys / kKeysPerBucket, 1, buckets_max_));
}

void KeyCache::Shrink() {
  may_grow_ = false;
  ReplaceBuckets(std::min(kFirstBuckets, buckets_max_));
}

void KeyCache::ReplaceBuckets(size_t count) {
  HugeArray<Bucket> other = MakeHugeArray<Bucket>(count);
  const MutexLock lock(&mutex_);
  buckets_.swap(other);
  bucket_count_ = count;
  emptied_at_ = last_change_;
  misses_ = 0;
}

KeyCache::Bucket& KeyCache::BucketOf(const Hash& hash) const {
  return buckets_[(uint64_t{hash.bucket} * bucket_count_) >> 32];
}

KeyCache::Bucket& KeyCache::BucketToChange(const Hash& hash, Revision at) {
  Bucket& bucket = BucketOf(hash);
  bucket.changed_at = std::max(bucket.changed_at, at.value());
  last_change_ = std::max(last_change_, at);
  return bucket;
}

KeyCache::Spot KeyCache::FindIn(const Bucket& bucket, const Hash& hash) {
  Spot spot;
  for (; spot.number < bucket.count; spot.at += LengthOf(bucket.lengths[spot.number++])) {
    if (bucket.tags[spot.number] != hash.tag) continue;
    if (std::memcmp(bucket.bytes + spot.at, hash.rest, kHashBytes) == 0) break;
  }
  return spot;
}

void KeyCache::RemoveAt(Bucket* bucket, const Spot& spot) {
  const size_t length = LengthOf(bucket->lengths[spot.number]);
  const size_t behind = spot.at + length;
  const size_t others = bucket->count - spot.number - 1;
  std::memmove(bucket->bytes + spot.at, bucket->bytes + behind, bucket->used - behind);
  std::memmove(bucket->tags + spot.number, bucket->tags + spot.number + 1, others);
  std::memmove(bucket->lengths + spot.number, bucket->lengths + spot.number + 1, others);
  bucket->used = static_cast<uint16_t>(bucket->used - length);
  --bucket->count;
}

void KeyCache::Append(Bucket* bucket, char tag, std::string_view entry) {
  entry.copy(bucket->bytes + bucket->used, entry.size());
  bucket->tags[bucket->count] = tag;
  bucket->lengths[bucket->count] = static_cast<uint8_t>(entry.size());
  bucket->used = static_cast<uint16_t>(bucket->used + entry.size());
  ++bucket->count;
}

void KeyCache::MakeRoom(Bucket* bucket, size_t bytes) {
  while (bucket->count == kEntriesMax || bucket->used + bytes > sizeof(bucket->bytes)) {
    const char tag = bucket->tags[0];
    const bool again = (bucket->lengths[0] & kUsedAgain) != 0;
    char oldest[kUsedAgain];
    const std::string_view entry(oldest, LengthOf(bucket->lengths[0]));
    std::memcpy(oldest, bucket->bytes, entry.size());
    RemoveAt(bucket, {});
    if (again) Append(bucket, tag, entry);
  }
}

std::optional<KeyMetadata> KeyCache::Find(const Bits128& key_hash) {
  const Hash hash = Split(key_hash);
  const MutexLock lock(&mutex_);
  return Lookup(hash, /*marks=*/false);
}

std::optional<KeyMetadata> KeyCache::TryFind(const Bits128& key_hash) {
  const Hash hash = Split(key_hash);
  if (!TryLockSpinning(&mutex_)) return std::nullopt;
  std::optional<KeyMetadata> found = Lookup(hash, /*marks=*/true);
  mutex_.Unlock();
  return found;
}

std::optional<KeyMetadata> KeyCache::Lookup(const Hash& hash, bool marks) {
  Bucket& bucket = BucketOf(hash);
  const Spot spot = FindIn(bucket, hash);
  if (spot.number == bucket.count) return std::nullopt;
  if (marks) bucket.lengths[spot.number] |= kUsedAgain;
  const char* next = bucket.bytes + spot.at + kHashBytes;
  uint64_t numbers[kNumbers] = {};
  for (uint64_t& number : numbers) number = ReadNumber(&next);
  KeyMetadata head{.mod = Revision(numbers[0]),
                   .create = Revision(numbers[0] - numbers[1]),
                   .version = numbers[2],
                   .lease = LeaseId(numbers[3]),
                   .value_bytes = numbers[4]};
  if (numbers[5] % 2 != 0) head.expires_at_ms = ReadNumber(&next);
  const uint64_t file = numbers[5] / 2;
  if (file == 0) return head;
  const uint64_t offset = ReadNumber(&next);
  head.pointer = {file, offset, static_cast<uint32_t>(head.value_bytes), DecodeFixed32(next)};
  return head;
}

void KeyCache::Put(const Bits128& key_hash, const KeyMetadata& head) {
  const Hash hash = Split(key_hash);
  const MutexLock lock(&mutex_);
  Insert(&BucketToChange(hash, head.mod), hash, head);
}

void KeyCache::Offer(const Bits128& key_hash, const KeyMetadata& head, Revision seen_at) {
  const Hash hash = Split(key_hash);
  if (!TryLockSpinning(&mutex_)) return;
  InsertIfNewest(hash, head, seen_at);
  mutex_.Unlock();
}

void KeyCache::OfferAll(std::span<const std::pair<Bits128, KeyMetadata>> keys, Revision seen_at) {
  constexpr size_t kKeysPerLock = 16;
  while (!keys.empty()) {
    const auto some = keys.first(std::min(keys.size(), kKeysPerLock));
    keys = keys.subspan(some.size());
    const MutexLock lock(&mutex_);
    for (const auto& [key_hash, head] : some) InsertIfNewest(Split(key_hash), head, seen_at);
  }
}

void KeyCache::InsertIfNewest(const Hash& hash, const KeyMetadata& head, Revision seen_at) {
  Bucket& bucket = BucketOf(hash);
  const bool is_newest = bucket.changed_at <= seen_at.value() && emptied_at_ <= seen_at;
  if (is_newest || KEEL_MUTANT(kCachesOldVersion)) Insert(&bucket, hash, head);
}

void KeyCache::Insert(Bucket* bucket, const Hash& hash, const KeyMetadata& head) {
  char bytes[kCacheEntryBytesMax];
  char* end = std::copy_n(hash.rest, kHashBytes, bytes);
  for (const uint64_t number :
       {head.mod.value(), head.mod.value() - head.create.value(), head.version, head.lease.value(),
        head.value_bytes, 2 * head.pointer.file + (head.expires_at_ms == 0 ? 0 : 1)}) {
    end = EncodeVarint64(end, number);
  }
  if (head.expires_at_ms != 0) end = EncodeVarint64(end, head.expires_at_ms);
  if (head.pointer.file != 0) {
    end = EncodeVarint64(end, head.pointer.offset);
    EncodeFixed32(end, head.pointer.checksum);
    end += sizeof(uint32_t);
  }
  const std::string_view entry(bytes, static_cast<size_t>(end - bytes));
  if (const Spot spot = FindIn(*bucket, hash); spot.number != bucket->count) {
    if (LengthOf(bucket->lengths[spot.number]) == entry.size()) {
      bucket->lengths[spot.number] |= kUsedAgain;
      entry.copy(bucket->bytes + spot.at, entry.size());
      return;
    }
    RemoveAt(bucket, spot);
  }
  MakeRoom(bucket, entry.size());
  Append(bucket, hash.tag, entry);
}

void KeyCache::Erase(const Bits128& key_hash, Revision at) {
  const Hash hash = Split(key_hash);
  const MutexLock lock(&mutex_);
  Bucket& bucket = BucketToChange(hash, at);
  if (const Spot spot = FindIn(bucket, hash); spot.number != bucket.count) RemoveAt(&bucket, spot);
}

}  // namespace keel::kv
