#include "kv/index/dead_ranges.h"

#include <algorithm>
#include <iterator>

#include "base/mutant.h"
#include "kv/index/layout.h"

namespace keel::kv {

namespace {

// Beyond this size, the shortest of a few ranges is forgotten. Looking at a few saves a second
// index of the ranges by their length.
constexpr size_t kDeadRangesBytesMax = size_t{16} << 20;
constexpr int kEvictionCandidates = 16;
// An estimate is at most this many times `records_min`. A split halves it, so a part without any
// records is noticed after a few splits.
constexpr uint64_t kEstimateFactorMax = 128;
// The remembered deletions take this many bytes times the square of `records_min`: 1 MiB by
// default, and so little with the sizes of tests that a few keys make the list overflow.
constexpr size_t kDeletionBytesFactor = size_t{1} << 10;

size_t SharedBytes(std::string_view a, std::string_view b) {
  return std::ranges::mismatch(a, b).in1 - a.begin();
}

}  // namespace

RecordRange RecordsOf(const KeyRange& keys) {
  return {layout::BeforeVersions(layout::DataPrefix(keys.begin)), layout::DataEnd(keys)};
}

DeadRanges::Map::const_iterator DeadRanges::FindFrom(std::string_view key) const {
  const auto next = ranges_.upper_bound(key);
  return next != ranges_.begin() && std::prev(next)->second.before > key ? std::prev(next) : next;
}

void DeadRanges::Insert(Range range) {
  size_bytes_ += kRangeOverheadBytes + range.keys.after.size() + range.keys.before.size();
  ranges_.emplace(
      std::move(range.keys.after),
      Entry{std::move(range.keys.before), range.since,
            std::clamp(range.records, records_min_, kEstimateFactorMax * records_min_)});
}

DeadRanges::Range DeadRanges::Extract(Map::const_iterator at) {
  size_bytes_ -= kRangeOverheadBytes + at->first.size() + at->second.before.size();
  auto node = ranges_.extract(at);
  Entry& entry = node.mapped();
  return {{std::move(node.key()), std::move(entry.before)}, entry.since, entry.records};
}

std::vector<DeadRanges::Split> DeadRanges::Update(std::span<const EventView> events) {
  std::vector<Split> doubtful;
  for (const EventView& event : events) {
    const bool is_deletion = event.kind == EventKind::kDelete;
    if (!is_deletion && !event.previous.IsNone()) continue;
    // Readers need not wait for the whole batch.
    const MutexLock lock(&mutex_);
    if (is_deletion) {
      AddDeletion(layout::DataPrefix(event.kv.key), event.kv.mod);
    } else if (!ranges_.empty() && !KEEL_MUTANT(kDeadRangeHidesNewKey)) {
      AddCreation(layout::DataPrefix(event.kv.key), &doubtful);
    }
  }
  return doubtful;
}

// Only LevelDB knows on which side of the new key the records lie, and a search for each new key
// would slow down writes. So each part gets half of the estimate, and the caller counts the records
// only once that half is too small.
void DeadRanges::AddCreation(const std::string& key, std::vector<Split>* doubtful) {
  const auto found = FindFrom(key);
  if (found == ranges_.end() || found->first >= key) return;
  Range whole = Extract(found);
  const uint64_t half = whole.records / 2;
  if (half < records_min_) {
    // Keys that are created in order resemble the last one. A wrong guess only slows the count.
    const bool follows = SharedBytes(key, whole.keys.after) >= SharedBytes(key, whole.keys.before);
    doubtful->push_back(follows ? Split{whole.keys.after, key} : Split{key, whole.keys.after});
  }
  Insert({{std::move(whole.keys.after), key}, whole.since, half});
  Insert({{key, std::move(whole.keys.before)}, whole.since, half});
  LimitMemory();
}

// If the key was all that separated two ranges, they become one. The key leaves two records, its
// last version and its deletion.
void DeadRanges::AddDeletion(std::string key, Revision revision) {
  const auto upper = ranges_.find(key);
  if (upper != ranges_.end() && upper != ranges_.begin() &&
      std::prev(upper)->second.before == key) {
    Range low = Extract(std::prev(upper));
    Range high = Extract(upper);
    Insert({{std::move(low.keys.after), std::move(high.keys.before)},
            std::max({low.since, high.since, revision}),
            low.records + high.records + 2});
  }
  deletions_bytes_ += sizeof(deletions_.front()) + key.size();
  deletions_.emplace_back(revision, std::move(key));
  ++deletions_ever_;
  const size_t bytes_max = kDeletionBytesFactor * records_min_ * records_min_;
  for (; deletions_bytes_ > bytes_max; deletions_.pop_front()) {
    known_after_ = std::max(known_after_, deletions_.front().first);
    deletions_bytes_ -= sizeof(deletions_.front()) + deletions_.front().second.size();
  }
}

void DeadRanges::Add(Range range) {
  const MutexLock lock(&mutex_);
  for (auto next = FindFrom(range.keys.after);
       next != ranges_.end() && next->first < range.keys.before;) {
    const Range joined = Extract(next++);
    range.keys.after = std::min(range.keys.after, joined.keys.after);
    range.keys.before = std::max(range.keys.before, joined.keys.before);
    range.since = std::max(range.since, joined.since);
    range.records += joined.records;
  }
  if (range.records >= records_min_) Insert(std::move(range));
  LimitMemory();
}

void DeadRanges::Remove(std::string_view after) {
  const MutexLock lock(&mutex_);
  if (const auto found = ranges_.find(after); found != ranges_.end()) Extract(found);
}

// Goes round all ranges. The position is a key, so it outlasts the range at which it was.
DeadRanges::Map::const_iterator DeadRanges::TakeTurn() {
  auto next = ranges_.upper_bound(turn_);
  if (next == ranges_.end()) next = ranges_.begin();
  turn_ = next->first;
  return next;
}

void DeadRanges::LimitMemory() {
  while (size_bytes_ > kDeadRangesBytesMax) {
    auto shortest = TakeTurn();
    for (int i = 1; i < kEvictionCandidates; ++i) {
      const auto other = TakeTurn();
      if (other->second.records < shortest->second.records) shortest = other;
    }
    Extract(shortest);
  }
}

std::optional<RecordRange> DeadRanges::Find(std::string_view after) const {
  const MutexLock lock(&mutex_);
  const auto found = ranges_.find(after);
  if (found == ranges_.end()) return std::nullopt;
  return RecordRange{found->first, found->second.before};
}

std::string DeadRanges::NextInTurn() {
  const MutexLock lock(&mutex_);
  return TakeTurn()->first;
}

bool DeadRanges::Covers(std::string_view key, Revision at) const {
  const MutexLock lock(&mutex_);
  const auto found = FindFrom(key);
  return found != ranges_.end() && found->first < key && found->second.since <= at;
}

bool DeadRanges::Borders(std::string_view key) const {
  const MutexLock lock(&mutex_);
  const auto next = ranges_.lower_bound(key);
  return (next != ranges_.end() && next->first == key) ||
         (next != ranges_.begin() && std::prev(next)->second.before == key);
}

size_t DeadRanges::size() const {
  const MutexLock lock(&mutex_);
  return ranges_.size();
}

void DeadRanges::Encode(std::string* out) const {
  const MutexLock lock(&mutex_);
  AppendVarint64(out, ranges_.size());
  std::string_view previous;
  for (const auto& [after, entry] : ranges_) {
    AppendNextKey(after, &previous, out);
    AppendNextKey(entry.before, &previous, out);
    AppendVarint64(out, entry.since.value());
    AppendVarint64(out, entry.records);
  }
}

bool DeadRanges::Decode(ByteReader* reader) {
  uint64_t count = 0;
  if (!reader->ReadVarint64(&count)) return false;
  for (std::string key; count > 0; --count) {
    Range range;
    uint64_t since = 0;
    for (std::string* bound : {&range.keys.after, &range.keys.before}) {
      if (!ReadNextKey(reader, &key)) return false;
      *bound = key;
    }
    if (!reader->ReadVarint64(&since) || !reader->ReadVarint64(&range.records)) return false;
    range.since = Revision(since);
    Add(std::move(range));
  }
  return true;
}

DeadRanges::Reader::Reader(const DeadRanges* ranges, const RecordRange* keys, Revision at,
                           Direction direction)
    : ranges_(*ranges), keys_(*keys), at_(at), is_forward_(direction == Direction::kForward) {}

// Looks ahead to the next range, so that the steps before it need no lock.
void DeadRanges::Reader::FindNextJump(const std::string& key) {
  has_jump_ = true;
  from_ = to_ = is_forward_ ? keys_.before : keys_.after;
  const MutexLock lock(&ranges_.mutex_);
  const Map& all = ranges_.ranges_;
  auto found = is_forward_ ? ranges_.FindFrom(key) : all.lower_bound(key);
  if (found == (is_forward_ ? all.end() : all.begin())) return;
  if (!is_forward_) --found;
  const auto& [after, entry] = *found;
  if (after >= keys_.before || entry.before <= keys_.after) return;
  from_ = is_forward_ ? std::max(after, key) : std::min(entry.before, key);
  to_ = is_forward_ ? entry.before : after;
  if (entry.since <= at_ || KEEL_MUTANT(kDeadRangeHidesOldKey)) return;
  // The range is newer than the reader's revision, so it may hide keys that the reader must see.
  // The jump ends at the nearest key that was deleted since; if those are forgotten, there is no
  // jump.
  if (at_ < ranges_.known_after_) {
    from_ = to_;
    return;
  }
  CopyNewDeletions();
  const auto nearest = is_forward_ ? deleted_.upper_bound(from_) : deleted_.lower_bound(from_);
  if (nearest == (is_forward_ ? deleted_.end() : deleted_.begin())) return;
  to_ = is_forward_ ? std::min(to_, *nearest) : std::max(to_, *std::prev(nearest));
}

void DeadRanges::Reader::CopyNewDeletions() {
  const auto& all = ranges_.deletions_;
  uint64_t count = ranges_.deletions_ever_ - copied_deletions_;
  copied_deletions_ = ranges_.deletions_ever_;
  for (auto at = all.rbegin(); count > 0 && at != all.rend() && at->first > at_; ++at, --count) {
    if (at->second > keys_.after && at->second < keys_.before) deleted_.insert(at->second);
  }
}

}  // namespace keel::kv
