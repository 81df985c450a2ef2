#include "kv/index/dead_ranges.h"

#include <algorithm>
#include <iterator>

#include "base/mutant.h"

namespace keel::kv {

namespace {

constexpr size_t kDeadRangeOverheadBytes = 128;
// A set that would grow beyond this forgets its ranges.
constexpr size_t kDeadRangeSetBytesMax = size_t{2} << 20;
// This is enough for a few thousand keys. A reader that is further behind adds no range.
constexpr size_t kCreatedKeysBytesMax = size_t{256} << 10;
// A seek, or the tombstones before a stop, cost at least as much as passing this many keys.
constexpr size_t kSeekCostKeys = 16;
// Readers leave out the deletions of the last revisions, this many times `keys_min`. Otherwise each
// would make the range useless for those whose view is a moment older.
constexpr uint64_t kRecentRevisionsPerKey = 4;

}  // namespace

const DeadRanges::Range* DeadRanges::RangeSet::Find(std::string_view key) const {
  const auto after = ranges_.upper_bound(key);
  if (after == ranges_.begin()) return nullptr;
  const Range& range = std::prev(after)->second;
  return key < range.end ? &range : nullptr;
}

void DeadRanges::RangeSet::Insert(std::string begin, Range range) {
  if (begin >= range.end) return;
  size_bytes_ += kDeadRangeOverheadBytes + begin.size() + range.end.size();
  ranges_.emplace(std::move(begin), std::move(range));
}

DeadRanges::RangeSet::Map::node_type DeadRanges::RangeSet::Extract(Map::const_iterator at) {
  size_bytes_ -= kDeadRangeOverheadBytes + at->first.size() + at->second.end.size();
  return ranges_.extract(at);
}

void DeadRanges::RangeSet::Add(std::string begin, Range range) {
  auto next = ranges_.upper_bound(begin);
  if (next != ranges_.begin() && std::prev(next)->second.end >= begin) --next;
  while (next != ranges_.end() && next->first <= range.end) {
    const auto joined = Extract(next++);
    begin = std::min(begin, joined.key());
    range.end = std::max(range.end, joined.mapped().end);
    range.since = std::max(range.since, joined.mapped().since);
  }
  if (size_bytes_ > kDeadRangeSetBytesMax) *this = {};
  Insert(std::move(begin), std::move(range));
}

void DeadRanges::RangeSet::Exclude(std::string_view key) {
  if (Find(key) == nullptr) return;
  auto split = Extract(std::prev(ranges_.upper_bound(key)));
  if (size_bytes_ > kDeadRangeSetBytesMax) return;
  Insert(std::move(split.key()), {.end = std::string(key), .since = split.mapped().since});
  Insert(std::string(key) + '\0', std::move(split.mapped()));
}

void DeadRanges::Update(std::span<const EventView> events) {
  const MutexLock lock(&mutex_);
  for (const EventView& event : events) {
    // A key with a previous version is in no range.
    if (!event.previous.IsNone()) continue;
    compacted_.Exclude(event.kv.key);
    recent_.Exclude(event.kv.key);
    created_.emplace_back(event.kv.mod, event.kv.key);
    created_bytes_ += sizeof(created_.front()) + event.kv.key.size();
    for (; created_bytes_ > kCreatedKeysBytesMax; created_.pop_front()) {
      known_after_ = created_.front().first;
      created_bytes_ -= sizeof(created_.front()) + created_.front().second.size();
    }
  }
}

DeadRun::DeadRun(DeadRanges* ranges, const Reader& reader)
    : ranges_(*ranges),
      reader_(reader),
      deleted_max_(std::max(
          reader.compacted,
          Revision(reader.at.value() -
                   std::min(reader.at.value(), kRecentRevisionsPerKey * ranges->keys_min_)))) {}

std::optional<std::string> DeadRun::Extend(std::string_view key, const DataRecord& record) {
  if (cost_ == 0) {
    begin_ = key;
    range_.since = deleted_max_;
  }
  range_.end.assign(key).push_back('\0');
  bool jumps = false;
  {
    const MutexLock lock(&ranges_.mutex_);
    for (const DeadRanges::RangeSet* set : {&ranges_.compacted_, &ranges_.recent_}) {
      const DeadRanges::Range* known = set->Find(key);
      if (known == nullptr || known->since > reader_.at || known->end <= range_.end) continue;
      range_.end = known->end;
      range_.since = std::max(range_.since, known->since);
      jumps = true;
    }
  }
  cost_ += jumps || record.is_stop() ? kSeekCostKeys : 1;
  // A long run is saved in parts, because the reader may be too far behind at its end.
  if (cost_ >= 2 * saved_cost_) Save();
  return jumps ? std::optional(range_.end) : std::nullopt;
}

// A few revisions can delete any number of keys, which readers must not pass again and again.
void DeadRun::CountRecentDeletion() {
  if (++recent_deletions_ > 2 * kRecentRevisionsPerKey * ranges_.keys_min_)
    deleted_max_ = reader_.at;
}

void DeadRun::Close() {
  Save();
  cost_ = saved_cost_ = 0;
}

void DeadRun::Save() {
  if (cost_ < ranges_.keys_min_ || cost_ == saved_cost_) return;
  saved_cost_ = cost_;
  const MutexLock lock(&ranges_.mutex_);
  if (reader_.newest < ranges_.known_after_) return;
  DeadRanges::RangeSet& set =
      range_.since <= reader_.compacted ? ranges_.compacted_ : ranges_.recent_;
  set.Add(begin_, range_);
  if (KEEL_MUTANT(kDeadRangeHidesNewKey)) return;
  for (auto at = ranges_.created_.rbegin(); at != ranges_.created_.rend(); ++at) {
    if (at->first <= reader_.newest) break;
    if (at->second >= begin_ && at->second < range_.end) set.Exclude(at->second);
  }
}

}  // namespace keel::kv
