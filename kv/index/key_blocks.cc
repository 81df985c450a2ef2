#include "kv/index/key_blocks.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/checksum.h"

namespace keel::kv {

namespace {

// The histories of all blocks together take 32 MiB at most.
constexpr uint64_t kHistoryChangesMax = uint64_t{8} << 20;
constexpr uint64_t kFilterBitsPerBlockKey = 10;
// A search of the engine takes as long as reading this many keys in order.
constexpr uint64_t kKeysPerSearch = 32;

// A key sets four bits of one word, so that a lookup reads one place in memory.
uint64_t FilterBitsOf(uint64_t hash) {
  uint64_t bits = 0;
  for (int shift = 0; shift < 24; shift += 6) bits |= uint64_t{1} << ((hash >> shift) & 63);
  return bits;
}

size_t FilterWordOf(uint64_t hash, size_t words) { return ((hash >> 32) * words) >> 32; }

void AddToFilter(std::string_view key, std::vector<uint64_t>* filter) {
  const uint64_t hash = Checksum(key);
  (*filter)[FilterWordOf(hash, filter->size())] |= FilterBitsOf(hash);
}

size_t CountAfter(const std::vector<uint32_t>& distances, uint64_t distance) {
  if (distances.empty() || distances.back() <= distance) return 0;
  return static_cast<size_t>(distances.end() - std::ranges::upper_bound(distances, distance));
}

}  // namespace

// ---- one block ----

uint64_t KeyBlocks::Block::CountAt(Revision at) const {
  return live_keys + CountAfter(deleted, at - base) - CountAfter(created, at - base);
}

void KeyBlocks::Block::ForgetBefore(Revision revision) {
  if (revision <= base) return;
  const uint64_t distance = revision - base;
  for (std::vector<uint32_t>* list : {&created, &deleted}) {
    list->erase(list->begin(), std::ranges::upper_bound(*list, distance));
    for (uint32_t& kept : *list) kept -= static_cast<uint32_t>(distance);
    list->shrink_to_fit();
  }
  base = revision;
}

void KeyBlocks::Block::LimitHistory(size_t changes_max) {
  while (created.size() + deleted.size() > changes_max) {
    const std::vector<uint32_t>& longer = created.size() > deleted.size() ? created : deleted;
    ForgetBefore(base + longer[longer.size() / 2]);
  }
}

Revision KeyBlocks::Block::LastDeletion() const {
  return base + (deleted.empty() ? 0 : deleted.back());
}

Revision KeyBlocks::Block::LastChange() const {
  return std::max(LastDeletion(), base + (created.empty() ? 0 : created.back()));
}

void KeyBlocks::Block::Join(Block next) {
  ForgetBefore(next.base);
  next.ForgetBefore(base);
  live_keys += next.live_keys;
  for (const auto list : {&Block::created, &Block::deleted}) {
    std::vector<uint32_t> both;
    std::ranges::merge(this->*list, next.*list, std::back_inserter(both));
    this->*list = std::move(both);
  }
}

// ---- counting ----

KeyRange KeyBlocks::RangeOf(Blocks::const_iterator block) const {
  const auto next = std::next(block);
  return {.begin = block->first, .end = next == blocks_.end() ? std::string(1, '\0') : next->first};
}

CountedKeys KeyBlocks::Count(const KeyRange& keys, Revision at) const {
  CountedKeys counted;
  if (keys.IsSingle()) return {.rest = {keys}};
  if (!keys.Contains(keys.begin)) return counted;
  const MutexLock lock(&mutex_);
  const auto first = std::prev(blocks_.upper_bound(keys.begin));
  const auto end = keys.IsOpen() ? blocks_.end() : blocks_.lower_bound(keys.end);
  bool continues_rest = false;
  for (auto next = first; next != end;) {
    const auto block = next++;
    const bool is_cut_in_front = block == first && block->first != keys.begin;
    const bool is_cut_behind = next == end && RangeOf(block).end != keys.end;
    if (block->second.base <= at && !is_cut_in_front && !is_cut_behind) {
      counted.count += block->second.CountAt(at);
      continues_rest = false;
      continue;
    }
    if (!continues_rest) counted.rest.push_back({is_cut_in_front ? keys.begin : block->first, {}});
    counted.rest.back().end = is_cut_behind ? keys.end : RangeOf(block).end;
    continues_rest = true;
  }
  return counted;
}

size_t KeyBlocks::size() const {
  const MutexLock lock(&mutex_);
  return blocks_.size();
}

// ---- changes ----

size_t KeyBlocks::BlockKeys() const {
  return std::max(options_.block_keys_min, static_cast<size_t>(std::sqrt(live_keys_)) / 4);
}

void KeyBlocks::Append(std::string_view key, Revision mod, bool is_live) {
  const MutexLock lock(&mutex_);
  if (blocks_.rbegin()->second.live_keys >= BlockKeys()) blocks_.emplace(key, Block());
  Block& last = blocks_.rbegin()->second;
  last.base = std::max(last.base, mod);
  last.live_keys += is_live ? 1 : 0;
  live_keys_ += is_live ? 1 : 0;
}

void KeyBlocks::Update(std::span<const EventView> events) {
  const MutexLock lock(&mutex_);
  for (const EventView& event : events) {
    const bool is_creation = event.previous.IsNone();
    if (!is_creation && event.kv.version == 1) creations_known_after_ = event.kv.mod;
    // Neither an update nor the copy of a deletion without an earlier version changes a count.
    if (is_creation == (event.kind == EventKind::kPut))
      Add(event.kv.key, event.kv.mod, is_creation);
  }
}

void KeyBlocks::Add(std::string_view key, Revision revision, bool is_creation) {
  auto& [first_key, block] = *BlockOf(key);
  block.live_keys += is_creation ? 1 : -1;
  live_keys_ += is_creation ? 1 : -1;
  if (is_creation && !block.filter.empty()) {
    AddToFilter(key, &block.filter);
    if (--block.filter_room == 0) DropFilter(&block);
  }
  // The limits differ, because random keys would otherwise make all blocks split at once.
  if (const size_t usual = BlockKeys();
      !block.is_large && block.live_keys >= 2 * usual &&
      block.live_keys >= 2 * usual + Checksum(first_key) % usual) {
    block.is_large = true;
    large_.push_back(first_key);
  }
  // The block may have forgotten the beginning of this revision.
  if (revision <= block.base) return;
  if (revision - block.base > UINT32_MAX) block.ForgetBefore(revision.Prev());
  (is_creation ? block.created : block.deleted)
      .push_back(static_cast<uint32_t>(revision - block.base));
  block.LimitHistory(kHistoryChangesMax / blocks_.size());
}

std::optional<KeyRange> KeyBlocks::TakeLargeBlock() {
  if (large_.empty()) return std::nullopt;
  const MutexLock lock(&mutex_);
  const KeyRange keys = RangeOf(BlockOf(large_.back()));
  large_.pop_back();
  return keys;
}

// The live keys tell when they were created, but not which part has lost a deleted one.
void KeyBlocks::Split(const KeyRange& block, Revision compacted, KeyCursor* keys) {
  MutexLock lock(&mutex_);
  Block& whole = BlockOf(block.begin)->second;
  lock.Unlock();
  const Block empty{.base = std::max({whole.LastDeletion(), compacted, creations_known_after_})};
  const uint64_t part_keys =
      1 + whole.live_keys / std::max<uint64_t>(whole.live_keys / BlockKeys(), 1);
  Blocks parts = {{block.begin, empty}};
  while (keys->Next()) {
    if (parts.rbegin()->second.live_keys == part_keys) parts.emplace(keys->key(), empty);
    Block& part = parts.rbegin()->second;
    ++part.live_keys;
    const Revision create = keys->record().create;
    if (create > part.base) part.created.push_back(static_cast<uint32_t>(create - part.base));
  }
  if (!keys->status().ok()) return;
  for (auto& [first_key, part] : parts) std::ranges::sort(part.created);
  DropFilter(&whole);
  lock.Lock();
  blocks_.erase(block.begin);
  blocks_.merge(parts);
}

void KeyBlocks::Shrink(Revision compacted) {
  const bool are_filters_scarce = filter_bytes_ > options_.filter_bytes_max / 2;
  const auto keys_of = [](const Block& block) { return block.live_keys + block.deleted.size(); };
  const MutexLock lock(&mutex_);
  Block* previous = nullptr;
  for (auto next = blocks_.begin(); next != blocks_.end();) {
    const auto at = next++;
    Block& block = at->second;
    block.ForgetBefore(compacted);
    block.LimitHistory(kHistoryChangesMax / blocks_.size());
    if (!std::exchange(block.is_filter_used, false) && are_filters_scarce) DropFilter(&block);
    if (previous == nullptr || keys_of(*previous) + keys_of(block) > BlockKeys()) {
      previous = &block;
      continue;
    }
    DropFilter(previous);
    DropFilter(&block);
    previous->Join(std::move(block));
    blocks_.erase(at);
  }
}

// ---- filters ----

bool KeyBlocks::MayExist(std::string_view key) {
  const uint64_t hash = Checksum(key);
  const uint64_t bits = FilterBitsOf(hash);
  const MutexLock lock(&mutex_);
  Block& block = BlockOf(key)->second;
  block.is_filter_used = true;
  return block.filter.empty() ||
         (block.filter[FilterWordOf(hash, block.filter.size())] & bits) == bits;
}

std::optional<KeyRange> KeyBlocks::CountMiss(std::string_view key) {
  if (filter_bytes_ >= options_.filter_bytes_max) return std::nullopt;
  const MutexLock lock(&mutex_);
  const auto at = BlockOf(key);
  Block& block = at->second;
  if (!block.filter.empty() || ++block.misses * kKeysPerSearch < block.live_keys)
    return std::nullopt;
  block.misses = 0;
  return RangeOf(at);
}

void KeyBlocks::BuildFilter(const KeyRange& block, KeyCursor* keys) {
  MutexLock lock(&mutex_);
  Block& owner = BlockOf(block.begin)->second;
  lock.Unlock();
  const uint64_t room = std::max<uint64_t>(owner.live_keys, BlockKeys());
  std::vector<uint64_t> filter(1 + (owner.live_keys + room) * kFilterBitsPerBlockKey / 64);
  while (keys->Next()) AddToFilter(keys->key(), &filter);
  if (!keys->status().ok()) return;
  filter_bytes_ += filter.size() * sizeof(uint64_t);
  owner.filter = std::move(filter);
  owner.filter_room = room;
}

void KeyBlocks::DropFilter(Block* block) {
  filter_bytes_ -= std::exchange(block->filter, {}).size() * sizeof(uint64_t);
}

// ---- saving ----

void KeyBlocks::Encode(std::string* out) const {
  const MutexLock lock(&mutex_);
  AppendVarint64(out, blocks_.size());
  std::string_view previous;
  for (const auto& [first_key, block] : blocks_) {
    AppendNextKey(first_key, &previous, out);
    AppendVarint64(out, block.live_keys);
    AppendVarint64(out, block.LastChange().value());
  }
}

bool KeyBlocks::Decode(ByteReader* reader) {
  uint64_t count = 0;
  if (!reader->ReadVarint64(&count)) return false;
  const MutexLock lock(&mutex_);
  for (std::string first_key; count > 0; --count) {
    uint64_t live_keys = 0;
    uint64_t base = 0;
    if (!ReadNextKey(reader, &first_key) || !reader->ReadVarint64(&live_keys) ||
        !reader->ReadVarint64(&base)) {
      return false;
    }
    blocks_[first_key] = {.live_keys = live_keys, .base = Revision(base)};
    live_keys_ += live_keys;
  }
  return true;
}

}  // namespace keel::kv
