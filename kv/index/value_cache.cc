#include "kv/index/value_cache.h"

#include <algorithm>
#include <cstring>

namespace keel::kv {

namespace {

constexpr size_t kRingBytesPerLine = 2'048;
// Even a few keys touch all pages of the index, so it must not begin at the size of a huge ring.
constexpr size_t kFirstLinesMax = size_t{64} << 10;
constexpr uint64_t kUsedBytesMin = uint64_t{2} << 20;
// For a larger value the system call hardly matters.
constexpr size_t kCachedValueBytesMax = size_t{32} << 10;

uint16_t TagOf(const Bits128& key_hash) { return static_cast<uint16_t>(key_hash[1]); }

}  // namespace

ValueCache::ValueCache(size_t ring_bytes)
    : ring_bytes_(std::clamp<size_t>(ring_bytes, kRingBytesPerLine, UINT32_MAX)),
      line_count_(std::min(ring_bytes_ / kRingBytesPerLine, kFirstLinesMax)),
      index_(MakeHugeArray<Line>(line_count_)),
      ring_(MakeHugeArray<char>(ring_bytes_)) {}

void ValueCache::SetStoreBytes(uint64_t live_bytes) {
  used_bytes_max_.store(std::min<uint64_t>(std::max(4 * live_bytes, kUsedBytesMin), ring_bytes_),
                        std::memory_order_relaxed);
  if (used_bytes_max_ / kRingBytesPerLine <= line_count_) return;
  const size_t count = std::min(2 * used_bytes_max_, ring_bytes_) / kRingBytesPerLine;
  HugeArray<Line> other = MakeHugeArray<Line>(count);
  const MutexLock lock(&mutex_);
  index_.swap(other);
  line_count_ = count;
}

ValueCache::Slot& ValueCache::Touch(const Bits128& key_hash) {
  Line& line = LineOf(key_hash);
  const auto found = std::ranges::find(line.begin(), line.end() - 1, TagOf(key_hash), &Slot::tag);
  const Slot slot = found->tag == TagOf(key_hash) ? *found : Slot{TagOf(key_hash), 0, 0};
  std::copy_backward(line.begin(), found, found + 1);
  return line.front() = slot;
}

bool ValueCache::Find(const Id& id, std::string* value) {
  const MutexLock lock(&mutex_);
  Slot& slot = Touch(id.key_hash);
  if (slot.value_bytes == 0 || std::memcmp(&ring_[slot.offset], &id, sizeof(id)) != 0) return false;
  value->assign(&ring_[slot.offset + sizeof(id)], slot.value_bytes);
  // A value that is still in use moves away before the ring overwrites it.
  const size_t ring_bytes = std::max<size_t>(used_bytes_max_, end_);
  const size_t bytes_before = slot.offset + (slot.offset < end_ ? ring_bytes : 0) - end_;
  if (bytes_before < ring_bytes / 4) Append(id, *value, &slot);
  return true;
}

void ValueCache::Offer(const Id& id, std::string_view value) {
  if (value.empty() || value.size() > std::min(kCachedValueBytesMax, ring_bytes_ / 8)) return;
  const auto revision = static_cast<uint32_t>(id.mod.value());
  const MutexLock lock(&mutex_);
  Slot& slot = Touch(id.key_hash);
  if (slot.value_bytes == 0 && slot.offset == revision) return Append(id, value, &slot);
  slot.value_bytes = 0;
  slot.offset = revision;
}

void ValueCache::Append(const Id& id, std::string_view value, Slot* slot) {
  if (end_ + sizeof(id) + value.size() > used_bytes_max_) end_ = 0;
  slot->value_bytes = static_cast<uint16_t>(value.size());
  slot->offset = static_cast<uint32_t>(end_);
  std::memcpy(&ring_[end_], &id, sizeof(id));
  value.copy(&ring_[end_ + sizeof(id)], value.size());
  end_ += sizeof(id) + value.size();
  if (end_ > touched_bytes_) touched_bytes_ = end_;
}

// The index may stay, because Find does not find its ids in the new ring.
void ValueCache::Clear() {
  HugeArray<char> other = MakeHugeArray<char>(ring_bytes_);
  const MutexLock lock(&mutex_);
  ring_.swap(other);
  touched_bytes_ = end_ = 0;
}

}  // namespace keel::kv
