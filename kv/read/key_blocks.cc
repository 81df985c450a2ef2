#include "kv/read/key_blocks.h"

#include <algorithm>
#include <climits>
#include <cmath>
#include <utility>

#include "base/checksum.h"
#include "base/mutant.h"
#include "kv/read/version_iterator.h"

namespace keel::kv {

namespace {

// The budgets of all blocks together: 32 MiB for filters, and as much for histories.
constexpr uint64_t kFilterBitsMax = uint64_t{256} << 20;
constexpr uint64_t kHistoryChangesMax = uint64_t{8} << 20;
constexpr uint64_t kFilterBitsPerBlockKey = 10;
// If the budget allows it, a filter has room for this many times the keys of a new block. Less room
// would make a growing store read its keys more often.
constexpr size_t kGrowthMax = 8;
// One Rebuild reads the keys of this many blocks at most.
constexpr size_t kBlocksPerRebuild = kGrowthMax + 2;
// It reads this many creations and deletions of one key at most. The block forgets older ones.
constexpr int kChangesPerKeyMax = 32;
constexpr size_t kKeptKeyBytesMax = 4'096;

// A key sets four bits of one word, so that a lookup reads one place in memory.
uint64_t FilterBitsOf(uint64_t hash) {
  uint64_t bits = 0;
  for (int shift = 0; shift < 24; shift += 6) bits |= uint64_t{1} << ((hash >> shift) & 63);
  return bits;
}

size_t FilterWordOf(uint64_t hash, size_t words) { return ((hash >> 32) * words) >> 32; }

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

void KeyBlocks::Block::AddToFilter(uint64_t hash) {
  filter[FilterWordOf(hash, filter.size())] |= FilterBitsOf(hash);
}

// ---- updates and queries ----

KeyBlocks::KeyBlocks(const StoreState& state, size_t block_keys_min)
    : block_keys_min_(block_keys_min),
      dead_ranges_(state.revision, block_keys_min / 4),
      blocks_({{"", Block()}}),
      to_rebuild_({""}),
      revision_(state.revision),
      compacted_(state.compacted),
      merged_at_(state.compacted),
      live_keys_(state.live_keys),
      needs_rebuild_(true) {}

void KeyBlocks::Update(std::span<const EventView> events, const StoreState& state) {
  dead_ranges_.Update(events);
  const MutexLock lock(&mutex_);
  for (const EventView& event : events) {
    const bool is_creation = event.previous.IsNone();
    // Neither an update nor the copy of a deletion without an earlier version changes a count.
    if (is_creation != (event.kind == EventKind::kPut)) continue;
    Add(BlockOf(event.kv.key), event.kv.key, event.kv.mod, is_creation);
    if (!reading_.has_value() || !reading_->keys.Contains(event.kv.key)) continue;
    reading_->changes.push_back({std::string(event.kv.key), event.kv.mod, is_creation});
  }
  revision_ = state.revision;
  compacted_ = state.compacted;
  live_keys_ = state.live_keys;
  if (!to_rebuild_.empty() || merged_at_ != compacted_) needs_rebuild_ = true;
}

void KeyBlocks::Add(Blocks::iterator at, std::string_view key, Revision revision,
                    bool is_creation) {
  auto& [first_key, block] = *at;
  if (!block.is_known) return;
  block.live_keys += is_creation ? 1 : -1;
  if (is_creation) block.AddToFilter(Checksum(key));
  if (is_creation && ++block.keys == block.keys_max) to_rebuild_.insert(first_key);
  if (revision - block.base > UINT32_MAX) block.ForgetBefore(revision.Prev());
  // The block may have forgotten the beginning of this revision.
  if (revision == block.base) return;
  (is_creation ? block.created : block.deleted)
      .push_back(static_cast<uint32_t>(revision - block.base));
  block.LimitHistory(kHistoryChangesMax / blocks_.size());
}

bool KeyBlocks::MayExist(std::string_view key) const {
  const uint64_t hash = Checksum(key);
  const uint64_t bits = FilterBitsOf(hash);
  const MutexLock lock(&mutex_);
  const Block& block = std::prev(blocks_.upper_bound(key))->second;
  return !block.is_known || (block.filter[FilterWordOf(hash, block.filter.size())] & bits) == bits;
}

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
    if (block->second.is_known && block->second.base <= at && !is_cut_in_front && !is_cut_behind) {
      counted.count += block->second.CountAt(at);
      continues_rest = false;
      continue;
    }
    if ((is_cut_in_front || is_cut_behind) && block->second.keys > 2 * BlockKeys()) {
      to_rebuild_.insert(block->first);
      needs_rebuild_ = true;
    }
    if (!continues_rest) counted.rest.push_back({is_cut_in_front ? keys.begin : block->first, {}});
    counted.rest.back().end = is_cut_behind ? keys.end : RangeOf(block).end;
    continues_rest = true;
  }
  return counted;
}

size_t KeyBlocks::block_count() const {
  const MutexLock lock(&mutex_);
  return blocks_.size();
}

// ---- rebuilding ----

size_t KeyBlocks::BlockKeys() const {
  return std::max(block_keys_min_, static_cast<size_t>(std::sqrt(live_keys_)) / 2);
}

// Reads keys with their creations and deletions from the engine, and makes blocks of them.
class KeyBlocks::Reader {
 public:
  // The iterator has every revision that the blocks have; it may have more.
  Reader(const KeyBlocks& blocks, Engine* engine) KEEL_REQUIRES(blocks.mutex_)
      : iterator_(engine->Iterate({.fill_cache = false})),
        revision_(blocks.revision_),
        base_(
            std::max(blocks.compacted_,
                     Revision(revision_.value() - std::min<uint64_t>(revision_.value(), INT_MAX)))),
        block_keys_(blocks.BlockKeys()),
        filter_words_(1 + std::min(kGrowthMax * block_keys_ * kFilterBitsPerBlockKey,
                                   kFilterBitsMax / (1 + blocks.live_keys_ / block_keys_)) /
                              64),
        changes_max_(kHistoryChangesMax / (1 + blocks.live_keys_ / block_keys_)),
        dead_run_(blocks.dead_ranges(),
                  {.newest = revision_, .compacted = blocks.compacted_, .at = blocks.compacted_}) {}

  // Returns blocks that cover `keys`. The last one is unknown if there are too many keys.
  [[nodiscard]] Result<Blocks> Read(const KeyRange& keys) {
    Blocks blocks;
    const std::string family = layout::Prefix(Family::kData);
    iterator_->Seek(layout::DataPrefix(keys.begin));
    while (iterator_->Valid() && iterator_->key().starts_with(family)) {
      Key key;
      Revision newest;
      if (!ParseDataKey(iterator_->key(), &key.key, &newest)) {
        return UndecodableRecord(iterator_->key());
      }
      if (!keys.Contains(key.key)) break;
      DataRecord record;
      if (!DecodeData(iterator_->value(), &record)) return UndecodableRecord(iterator_->key());
      if (const auto behind = dead_run_.Pass(key.key, newest, record)) {
        iterator_->Seek(layout::DataPrefix(*behind));
        continue;
      }
      if (keys_.size() == kBlocksPerRebuild * block_keys_) {
        blocks.try_emplace(key.key);
        break;
      }
      KEEL_RETURN_IF_ERROR(ReadChanges(&key));
      key.hash = Checksum(key.key);
      if (key.key.size() > kKeptKeyBytesMax && keys_.size() % (1 + block_keys_ / 8) != 0)
        (void)std::exchange(key.key, {});
      keys_.push_back(std::move(key));
    }
    dead_run_.End();
    KEEL_RETURN_IF_ERROR(iterator_->status());
    const size_t count = std::max<size_t>(1, (keys_.size() + block_keys_ / 2) / block_keys_);
    for (size_t i = 0; i < count; ++i) {
      const size_t first = FindBorder(keys_.size() * i / count);
      const size_t end = FindBorder(keys_.size() * (i + 1) / count);
      blocks[i == 0 ? keys.begin : keys_[first].key] =
          MakeBlock(std::span(keys_).subspan(first, end - first));
    }
    return blocks;
  }

 private:
  struct Key {
    std::string key;  // empty for most long keys, which could fill the memory
    uint64_t hash = 0;
    bool is_live = false;
    Revision base;  // all changes after this revision were read
    // Its changes are changes_[first_change, end_change).
    size_t first_change = 0;
    size_t end_change = 0;
  };

  // Returns the last position up to `at` at which a block can begin or end.
  [[nodiscard]] size_t FindBorder(size_t at) const {
    while (at != 0 && at < keys_.size() && keys_[at].key.empty()) --at;
    return at;
  }

  // Reads the key's creations and deletions, and leaves the iterator at the next key.
  Status ReadChanges(Key* key) {
    prefix_ = iterator_->key().substr(0, iterator_->key().size() - sizeof(uint64_t));
    key->base = base_;
    key->first_change = changes_.size();
    Revision at = revision_;
    for (int read = 0; read == 0 || at >= key->base; ++read) {
      const std::optional<Revision> mod = SeekVersion(iterator_.get(), prefix_, at);
      if (!mod.has_value()) break;
      DataRecord record;
      if (!DecodeData(iterator_->value(), &record)) return UndecodableRecord(iterator_->key());
      if (read == 0) key->is_live = !record.deleted;
      // A copy from etcd may have replaced this key by a new one, without a deletion between them.
      if (read > 0 && changes_.back().second && !record.deleted)
        changes_.emplace_back(at.Next(), false);
      const Revision changed = record.deleted ? *mod : record.create;
      if (read == kChangesPerKeyMax) key->base = std::max(key->base, changed);
      if (changed <= key->base) break;
      changes_.emplace_back(changed, !record.deleted);
      at = changed.Prev();
    }
    key->end_change = changes_.size();
    (void)SeekVersion(iterator_.get(), prefix_, Revision());
    return {};
  }

  [[nodiscard]] Block MakeBlock(std::span<const Key> keys) const {
    const size_t filter_keys = filter_words_ * 64 / kFilterBitsPerBlockKey;
    Block block{.is_known = true,
                .keys = keys.size(),
                .keys_max = std::clamp(filter_keys, 2 * block_keys_, kGrowthMax * block_keys_),
                .base = base_,
                .filter = std::vector<uint64_t>(filter_words_)};
    for (const Key& key : keys) block.base = std::max(block.base, key.base);
    for (const Key& key : keys) {
      block.live_keys += key.is_live ? 1 : 0;
      if (key.is_live) block.AddToFilter(key.hash);
      for (size_t i = key.first_change; i < key.end_change; ++i) {
        const auto& [revision, is_creation] = changes_[i];
        if (revision <= block.base) continue;
        (is_creation ? block.created : block.deleted)
            .push_back(static_cast<uint32_t>(revision - block.base));
      }
    }
    std::ranges::sort(block.created);
    std::ranges::sort(block.deleted);
    block.LimitHistory(changes_max_);
    return block;
  }

  const std::unique_ptr<EngineIterator> iterator_;
  const Revision revision_;
  const Revision base_;
  const size_t block_keys_;
  const size_t filter_words_;
  const size_t changes_max_;
  DeadRun dead_run_;
  std::vector<Key> keys_;
  std::vector<std::pair<Revision, bool>> changes_;  // true: a creation
  std::string prefix_;
};

Status KeyBlocks::Rebuild(Engine* engine) {
  MutexLock lock(&mutex_);
  if (merged_at_ != compacted_) MergeSmallBlocks();
  needs_rebuild_ = !to_rebuild_.empty();
  if (to_rebuild_.empty()) return {};
  const KeyRange keys = RangeOf(blocks_.find(*to_rebuild_.begin()));
  reading_ = Reading{.keys = keys};
  Reader reader(*this, engine);
  lock.Unlock();
  Result<Blocks> read = reader.Read(keys);
  lock.Lock();
  const std::vector<Change> changes = std::exchange(reading_, std::nullopt)->changes;
  KEEL_RETURN_IF_ERROR(read.status());
  to_rebuild_.erase(keys.begin);
  for (auto& [first_key, block] : *read) {
    if (!block.is_known) to_rebuild_.insert(first_key);
    blocks_[first_key] = std::move(block);
  }
  if (!KEEL_MUTANT(kCountMissesChange)) {
    for (const Change& change : changes) {
      Add(BlockOf(change.key), change.key, change.revision, change.is_creation);
    }
  }
  needs_rebuild_ = !to_rebuild_.empty() || merged_at_ != compacted_;
  return {};
}

// Forgets the compacted history, and joins neighbours that have few keys left.
void KeyBlocks::MergeSmallBlocks() {
  merged_at_ = compacted_;
  const size_t keys_max = BlockKeys() / 2;
  auto run = blocks_.end();  // the first block of the run of small blocks
  size_t run_keys = 0;
  for (auto next = blocks_.begin(); next != blocks_.end();) {
    const auto block = next++;
    block->second.ForgetBefore(compacted_);
    const size_t keys = block->second.is_known
                            ? block->second.live_keys + block->second.deleted.size()
                            : keys_max + 1;
    run_keys += keys;
    if (run == blocks_.end() || run_keys > keys_max) {
      run = block;
      run_keys = keys;
      continue;
    }
    run->second = Block();
    to_rebuild_.insert(run->first);
    to_rebuild_.erase(block->first);
    blocks_.erase(block);
  }
}

}  // namespace keel::kv
