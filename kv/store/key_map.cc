#include "kv/store/key_map.h"

#include <algorithm>
#include <deque>
#include <utility>
#include <vector>

#include "base/checksum.h"
#include "base/coding.h"
#include "base/mutant.h"
#include "kv/index/kept_history.h"
#include "kv/index/layout.h"
#include "kv/index/revision_index.h"
#include "kv/read/version_iterator.h"

namespace keel::kv {

namespace {

// An iterator is soon replaced, because it must step over the records that are newer than it.
constexpr size_t kLooksPerIterator = 32;
// The map is saved after this many changes for each of its blocks and ranges.
constexpr uint64_t kChangesPerSavedEntry = 8;
// A larger record would slow down the searches that end beside it.
constexpr size_t kSavedPartBytes = 4'096;
constexpr size_t kReplayedChangesMax = 1'024;

// Part 0 describes the others.
std::string SavedPartKey(uint64_t part) { return layout::NumberKey(Family::kKeyMap, part); }

}  // namespace

KeyMap::KeyMap(const Options& options)
    : options_(options),
      prng_(options.secret),
      revision_(options.revision),
      run_{.keys = {.after = layout::Prefix(Family::kData)}} {
  Clear();
}

void KeyMap::Clear() {
  blocks_ =
      std::make_shared<KeyBlocks>(KeyBlocks::Options{.block_keys_min = options_.block_keys_min,
                                                     .filter_bytes_max = options_.filter_bytes_max},
                                  revision_);
  dead_ranges_ =
      std::make_shared<DeadRanges>(revision_, std::max<size_t>(options_.block_keys_min / 2, 1));
  saved_revision_ = Revision();
}

// ---- reading ----

bool KeyMap::MayExist(std::string_view key) {
  return blocks_->MayExist(key) && !dead_ranges_->Covers(layout::DataPrefix(key), kNewest);
}

void KeyMap::CountMiss(std::string_view key) {
  const std::optional<KeyRange> block = blocks_->CountMiss(key);
  if (block.has_value()) blocks_->BuildFilter(*block, Walk(*block).get());
}

std::unique_ptr<KeyCursor> KeyMap::Walk(const KeyRange& keys, Revision at,
                                        Direction direction) const {
  const VersionIterator::Newest store{options_.engine, dead_ranges_.get()};
  return std::make_unique<VersionIterator>(store, keys, at, direction);
}

Result<uint64_t> KeyMap::Count(const KeyRange& keys) const {
  CountedKeys counted = blocks_->Count(keys, kNewest);
  for (const KeyRange& part : counted.rest) {
    const std::unique_ptr<KeyCursor> cursor = Walk(part);
    while (cursor->Next()) ++counted.count;
    KEEL_RETURN_IF_ERROR(cursor->status());
  }
  return counted.count;
}

// ---- changes ----

void KeyMap::Update(std::span<const EventView> events, Revision compacted) {
  if (events.empty()) return;
  revision_ = events.back().kv.mod;
  AddChanges(events);
  // LevelDB drops the records of a range some time after their compaction, and tells nobody. A jump
  // is then slower than a step, which matters only if there are many ranges.
  const size_t many = 4 * options_.block_keys_min;
  for (changes_since_check_ += events.size(); changes_since_check_ >= many;
       changes_since_check_ -= many) {
    if (dead_ranges_->size() >= many)
      RemoveIfShort(dead_ranges_->NextInTurn(), options_.engine->Iterate({}).get());
  }
  SplitLargeBlocks(compacted);
}

void KeyMap::AddChanges(std::span<const EventView> events) {
  unsaved_changes_ += events.size();
  blocks_->Update(events);
  CheckSplits(dead_ranges_->Update(events));
  // A range needs this many deleted keys. One look for as many deletions soon finds a longer run.
  // The pauses are random but bounded. So a run can stay hidden only among other deletions.
  const uint64_t keys_min = (dead_ranges_->records_min() + 1) / 2;
  for (const EventView& event : events) {
    if (event.kind != EventKind::kDelete) continue;
    if (deletions_until_look_ == 0) deletions_until_look_ = 1 + prng_.Below(2 * keys_min - 1);
    // A known range always reaches to the next live key. Only new ones are found by chance.
    if (--deletions_until_look_ == 0 || dead_ranges_->Borders(layout::DataPrefix(event.kv.key)))
      FindDeadRangeAround(event.kv.key);
  }
}

void KeyMap::CheckSplits(std::vector<DeadRanges::Split> splits) {
  // New keys are often neighbours, and an iterator repeats no search whose result it knows.
  std::ranges::sort(splits, {}, &DeadRanges::Split::near);
  std::unique_ptr<EngineIterator> iterator;
  size_t looks = 0;
  const auto remove_if_short = [&](std::string_view after) {
    // Its count of tombstones does not say in which range they are.
    if (looks++ % kLooksPerIterator == 0 || iterator->hidden() != 0)
      iterator = options_.engine->Iterate({});
    return RemoveIfShort(after, iterator.get());
  };
  for (const auto& [near, far] : splits) {
    // If one part is short, the other has the records. A look at it would have to pass tombstones.
    if (!remove_if_short(near)) remove_if_short(far);
  }
}

void KeyMap::SplitLargeBlocks(Revision compacted) {
  while (const std::optional<KeyRange> block = blocks_->TakeLargeBlock()) {
    blocks_->Split(*block, compacted, Walk(*block).get());
  }
}

void KeyMap::FindDeadRangeAround(std::string_view key) {
  if (dead_ranges_->Covers(layout::DataPrefix(key), kNewest)) return;
  const VersionIterator::Newest store{options_.engine, dead_ranges_.get()};
  const std::string zero(1, '\0');
  RecordRange keys{layout::Prefix(Family::kData), layout::Prefix(Family::kDataEnd)};
  VersionIterator higher(store, {std::string(key), zero}, kNewest, Direction::kForward);
  if (higher.Next()) {
    if (higher.key() == key) return;  // it has been created again
    keys.before = layout::DataPrefix(higher.key());
  }
  VersionIterator lower(store, {zero, std::string(key)}, kNewest, Direction::kBackward);
  // No key is lower than a zero byte, which would also mean a range without an end.
  if (key != zero && lower.Next()) keys.after = layout::DataPrefix(lower.key());
  if (!higher.status().ok() || !lower.status().ok()) return;
  dead_ranges_->Add({.keys = std::move(keys),
                     .since = revision_,
                     .records = lower.dead_records() + higher.dead_records()});
}

bool KeyMap::RemoveIfShort(std::string_view after, EngineIterator* iterator) {
  const std::optional<RecordRange> range = dead_ranges_->Find(after);
  if (!range.has_value()) return true;
  const bool is_first = after == layout::Prefix(Family::kData);
  iterator->Seek(is_first ? range->after : layout::AfterVersions(range->after));
  for (uint64_t records = 0; records + iterator->hidden() < dead_ranges_->records_min();
       ++records) {
    if (!iterator->Valid() || iterator->key() >= range->before) {
      dead_ranges_->Remove(after);
      return true;
    }
    if (IsStop(iterator->value())) break;
    iterator->Next();
  }
  return false;
}

// ---- building the map from all records ----

Status KeyMap::AddRecord(std::string_view record_key, const DataRecord& record) {
  ++unsaved_changes_;
  if (RevisionInDataKey(record_key, prefix_).has_value()) {
    if (run_.records != 0) ++run_.records;
    return {};
  }
  Revision mod;
  if (!ParseDataKey(record_key, &key_, &mod)) return UndecodableRecord(record_key);
  prefix_ = record_key.substr(0, record_key.size() - sizeof(uint64_t));
  blocks_->Append(key_, mod, !record.deleted);
  if (record.deleted) {
    run_.since = std::max(run_.since, mod);
    ++run_.records;
    return {};
  }
  if (run_.records != 0) {
    run_.keys.before = prefix_;
    dead_ranges_->Add(std::exchange(run_, {}));
  }
  run_.keys.after = prefix_;
  return {};
}

void KeyMap::EndRecords() {
  run_.keys.before = layout::Prefix(Family::kDataEnd);
  dead_ranges_->Add(std::exchange(run_, {}));
}

Status KeyMap::ReadAllKeys() {
  const std::string family = layout::Prefix(Family::kData);
  const auto at = options_.engine->Iterate({.fill_cache = false});
  DataRecord record;
  for (at->Seek(family); at->Valid() && at->key().starts_with(family); at->Next()) {
    if (!DecodeData(at->value(), &record)) return UndecodableRecord(at->key());
    KEEL_RETURN_IF_ERROR(AddRecord(at->key(), record));
  }
  EndRecords();
  return at->status();
}

// ---- saving and loading ----

Status KeyMap::SaveIfDue(const StoreState& state) {
  const size_t entries =
      std::max(blocks_->size() + dead_ranges_->size(), 8 * options_.block_keys_min);
  // The compactor is about to delete changes that a start would have to replay.
  const bool is_due = saved_revision_.IsNone() || saved_revision_ < state.compacted ||
                      unsaved_changes_ >= kChangesPerSavedEntry * entries;
  if (std::exchange(compacted_, state.compacted) != state.compacted || is_due) {
    blocks_->Shrink(state.compacted);
  }
  return is_due ? Save(state.revision) : Status();
}

Status KeyMap::Save(Revision revision) {
  std::string bytes;
  blocks_->Encode(&bytes);
  dead_ranges_->Encode(&bytes);
  WriteBatch batch;
  uint64_t parts = 0;
  for (size_t at = 0; at < bytes.size(); at += kSavedPartBytes) {
    batch.Put(SavedPartKey(++parts), std::string_view(bytes).substr(at, kSavedPartBytes));
  }
  for (uint64_t part = parts + 1; part <= saved_parts_; ++part) batch.Delete(SavedPartKey(part));
  std::string header;
  for (const uint64_t number : {revision.value(), parts, Checksum(bytes)}) {
    AppendVarint64(&header, number);
  }
  batch.Put(SavedPartKey(0), header);
  saved_revision_ = revision;
  saved_parts_ = parts;
  unsaved_changes_ = 0;
  return options_.engine->Write(batch, Index());
}

Status KeyMap::Load(const StoreState& state) {
  KEEL_ASSIGN_OR_RETURN(const bool is_saved, ReadSaved(state));
  if (is_saved && !KEEL_MUTANT(kCountMissesChange)) KEEL_RETURN_IF_ERROR(ReplayChanges());
  // Commands use the counts, so a wrong one must not outlast a start.
  if (!is_saved || blocks_->live_keys() != state.live_keys) {
    Clear();
    return ReadAllKeys();
  }
  SplitLargeBlocks(state.compacted);
  return {};
}

Result<bool> KeyMap::ReadSaved(const StoreState& state) {
  Engine& engine = *options_.engine;
  std::string record;
  KEEL_ASSIGN_OR_RETURN(const bool found, engine.Get(SavedPartKey(0), &record));
  if (!found) return false;
  uint64_t revision = 0;
  uint64_t checksum = 0;
  ByteReader header(record);
  for (uint64_t* number : {&revision, &saved_parts_, &checksum}) header.ReadVarint64(number);
  if (!header.AtEnd()) {
    saved_parts_ = 0;
    return false;
  }
  KEEL_ASSIGN_OR_RETURN(const Revision changes_from, ReadCompactorCursor(&engine, nullptr));
  if (Revision(revision) < changes_from || Revision(revision) > state.revision) return false;
  saved_revision_ = Revision(revision);
  std::string bytes;
  for (uint64_t part = 1; part <= saved_parts_; ++part) {
    KEEL_ASSIGN_OR_RETURN(const bool has_part, engine.Get(SavedPartKey(part), &record));
    if (!has_part) return false;
    bytes += record;
  }
  ByteReader reader(bytes);
  return Checksum(bytes) == checksum && blocks_->Decode(&reader) && dead_ranges_->Decode(&reader);
}

// The engine is ahead of the changes. A range may cover a live key until its creation is replayed.
Status KeyMap::ReplayChanges() {
  const auto iterator = options_.engine->Iterate({.fill_cache = false});
  ChangeIterator changes(iterator.get(), saved_revision_.Next());
  std::deque<std::string> keys;
  std::vector<EventView> events;
  while (changes.Next()) {
    const RevisionRecord& change = changes->change();
    events.push_back({.kind = change.kind,
                      .kv = {.key = keys.emplace_back(change.key), .mod = changes->revision()},
                      .previous = change.previous});
    if (events.size() < kReplayedChangesMax) continue;
    AddChanges(std::exchange(events, {}));
    keys.clear();
  }
  AddChanges(events);
  return changes.status();
}

}  // namespace keel::kv
