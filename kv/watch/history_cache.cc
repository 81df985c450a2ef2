#include "kv/watch/history_cache.h"

#include <algorithm>
#include <numeric>
#include <string>
#include <string_view>
#include <utility>

#include "base/mutant.h"
#include "kv/index/revision_index.h"
#include "kv/read/key_history.h"

namespace keel::kv {

namespace {

// A chunk ends after the revision at which it has this part of the cache's memory. That is about
// 20,000 changes by default, which take a few milliseconds to read.
constexpr size_t kChunksPerCache = 64;
// Finding a chunk and searching it count as much as this many bytes of it.
constexpr size_t kChunkOverheadBytes = 1'024;
constexpr uint64_t kRecentUses = 8;
constexpr uint64_t kUnusedRevisionsMax = 100'000;
// A read of a kept queue ends after the revision at which it has passed so many records.
constexpr size_t kKeptRecordsPerRead = 20'000;

// Makes the events of one read, and ends the read as HistoryCache::Read says.
struct EventCollector {
  // Returns false if the read must end.
  [[nodiscard]] bool Add(Revision at, const RevisionRecord& change) {
    if (at > view.revision()) return false;
    if (change.kind == left_out) return true;
    const bool begins_revision = found->empty() || found->back().revision != at;
    is_full = !found->empty() && found_bytes >= bytes_max &&
              (begins_revision || KEEL_MUTANT(kWatchHalfRevision48));
    if (is_full) {
      *next = begins_revision ? at : at.Next();
      return false;
    }
    Result<Event> event = view.EventOf(at, change);
    status = event.status();
    if (!status.ok()) return false;
    if (begins_revision) earlier_bytes = found_bytes;
    found_bytes += sizeof(Event) + event->kv.key.size() + event->kv.value.size();
    if (begins_revision) found->push_back({at, {}});
    found->back().events.push_back(std::move(*event));
    if (found_bytes - earlier_bytes <= revision_bytes_max) return true;
    found->pop_back();
    *next = at;
    status = OutOfRange("the revision has too many events");
    return false;
  }

  const ReadView& view;
  size_t bytes_max = 0;
  size_t revision_bytes_max = 0;
  std::optional<EventKind> left_out;
  std::vector<RevisionEvents>* found = nullptr;
  Revision* next = nullptr;
  Status status = {};
  size_t found_bytes = 0;
  size_t earlier_bytes = 0;  // of the revisions before the last found one
  bool is_full = false;
};

}  // namespace

// All changes of the revisions [begin, end). It does not change after Load. If its last revision is
// too large for the memory, it keeps only its first and last key, and each reader of keys between
// them passes over the disk.
class HistoryCache::Chunk {
 public:
  // Reads from `begin` on, until it has `limits.bytes_max` or reaches `end`.
  Chunk(Revision begin, Revision end) : begin_(begin), end_(end) {}
  Status Load(const ReadView& view, const Options& limits) {
    const auto iterator = view.Iterate(/*fill_cache=*/false);
    ChangeIterator changes(iterator.get(), begin_);
    while (changes.Next() && changes->revision() < end_) {
      if (!changes_.empty() && changes_.back().revision != changes->revision() &&
          size_bytes() >= limits.bytes_max) {
        end_ = changes->revision();
        break;
      }
      const RevisionRecord& change = changes->change();
      changes_.push_back({.revision = changes->revision(),
                          .previous = change.previous,
                          .key_offset = keys_.size(),
                          .key_bytes = static_cast<uint32_t>(change.key.size()),
                          .kind = change.kind});
      keys_.append(change.key);
      if (size_bytes() <= limits.revision_bytes_max) continue;
      is_on_disk_ = true;
      end_ = changes->revision().Next();
      for (const Change& each : changes_) Widen(KeyOf(each));
      while (changes.Next() && changes->revision() < end_) Widen(changes->change().key);
      changes_.clear();
      keys_.clear();
      break;
    }
    KEEL_RETURN_IF_ERROR(changes.status());
    changes_.shrink_to_fit();
    keys_.shrink_to_fit();
    Sort();
    return {};
  }

  [[nodiscard]] Revision begin() const { return begin_; }
  [[nodiscard]] Revision end() const { return end_; }
  [[nodiscard]] bool is_on_disk() const { return is_on_disk_; }
  [[nodiscard]] size_t size_bytes() const {
    return kChunkOverheadBytes + keys_.size() + lowest_.size() + highest_.size() +
           changes_.size() * (sizeof(Change) + 2 * sizeof(uint32_t));
  }

  // Calls visit(revision, change) in order for the changes of `keys` from `from` on, until it
  // returns false.
  template <class Visit>
  Status ForEach(const ReadView& view, const KeyRange& keys, Revision from,
                 const Visit& visit) const {
    if (!is_on_disk_) {
      ForEachInMemory(keys, from, visit);
      return {};
    }
    if (keys.begin > highest_ || (keys.begin < lowest_ && !keys.Contains(lowest_))) return {};
    const auto iterator = view.Iterate(/*fill_cache=*/false);
    ChangeIterator changes(iterator.get(), from);
    while (changes.Next() && changes->revision() < end_) {
      if (keys.Contains(changes->change().key) && !visit(changes->revision(), changes->change()))
        break;
    }
    return changes.status();
  }

 private:
  template <class Visit>
  void ForEachInMemory(const KeyRange& keys, Revision from, const Visit& visit) const {
    const auto first = std::ranges::partition_point(
        by_key_, [&](uint32_t i) { return KeyOf(changes_[i]) < keys.begin; });
    const auto last = std::partition_point(
        first, by_key_.end(), [&](uint32_t i) { return keys.Contains(KeyOf(changes_[i])); });
    if (first == last) return;
    const auto lowest = static_cast<uint32_t>(first - by_key_.begin());
    const auto count = static_cast<uint32_t>(last - first);
    const auto is_wanted = [=](uint32_t rank) { return rank - lowest < count; };
    auto at = ranks_.begin() +
              (std::ranges::lower_bound(changes_, from, {}, &Change::revision) - changes_.begin());
    for (; (at = std::find_if(at, ranks_.end(), is_wanted)) != ranks_.end(); ++at) {
      const Change& change = changes_[static_cast<size_t>(at - ranks_.begin())];
      const RevisionRecord record{change.kind, change.previous, KeyOf(change)};
      if (!visit(change.revision, record)) return;
    }
  }

  struct Change {
    Revision revision;
    Revision previous;
    size_t key_offset = 0;  // in keys_
    uint32_t key_bytes = 0;
    EventKind kind = EventKind::kPut;
  };

  [[nodiscard]] std::string_view KeyOf(const Change& change) const {
    return {keys_.data() + change.key_offset, change.key_bytes};
  }
  // No key is empty.
  void Widen(std::string_view key) {
    if (lowest_.empty() || key < lowest_) lowest_ = key;
    if (key > highest_) highest_ = key;
  }
  void Sort() {
    by_key_.resize(changes_.size());
    std::iota(by_key_.begin(), by_key_.end(), 0);
    std::ranges::stable_sort(by_key_, {}, [this](uint32_t i) { return KeyOf(changes_[i]); });
    ranks_.resize(changes_.size());
    for (uint32_t rank = 0; rank < by_key_.size(); ++rank) ranks_[by_key_[rank]] = rank;
  }

  const Revision begin_;
  Revision end_;
  bool is_on_disk_ = false;
  std::string lowest_;  // these two are set only for a chunk on disk
  std::string highest_;
  std::vector<Change> changes_;  // in the order of the history
  std::string keys_;
  std::vector<uint32_t> by_key_;  // positions in changes_, in the order of their keys
  std::vector<uint32_t> ranks_;   // for each change, its position in by_key_
};

Status HistoryCache::Read(const ReadView& view, Revision from, size_t bytes_max,
                          const KeyRange& keys, std::vector<RevisionEvents>* found, Revision* next,
                          std::optional<EventKind> left_out) {
  EventCollector events{view, bytes_max, revision_bytes_max_, left_out, found, next};
  const auto add = [&](Revision at, const RevisionRecord& change) {
    return events.Add(at, change);
  };
  size_t passed_bytes = 0;
  do {
    KEEL_ASSIGN_OR_RETURN(const std::shared_ptr<const Chunk> chunk, ChunkAt(view, from));
    *next = std::min(chunk->end(), view.revision().Next());
    KEEL_RETURN_IF_ERROR(chunk->ForEach(view, keys, from, add));
    passed_bytes += chunk->is_on_disk() ? bytes_max_ : chunk->size_bytes();
    from = *next;
  } while (events.status.ok() && !events.is_full && from <= view.revision() &&
           passed_bytes < bytes_max_ / kChunksPerCache);
  return events.status;
}

Status HistoryCache::ReadKept(const ReadView& view, const HistoryExtent& extent, Revision from,
                              size_t bytes_max, const KeyRange& keys,
                              std::vector<RevisionEvents>* found, Revision* next,
                              std::optional<EventKind> left_out) const {
  EventCollector events{view, bytes_max, revision_bytes_max_, left_out, found, next};
  *next = extent.queued.Next();
  const auto iterator = view.Iterate(/*fill_cache=*/false);
  KeptIterator records(iterator.get(), {extent.queue, from});
  // A step of the compactor that is under way may have queued a part of a later revision.
  for (size_t passed = 0; records.Next() && records.revision() <= extent.queued; ++passed) {
    if (!records.is_origin()) {
      const RevisionRecord& change = records.change();
      if (keys.Contains(change.key) && !events.Add(records.revision(), change)) break;
    } else if (passed >= kKeptRecordsPerRead) {
      *next = records.revision();
      break;
    }
  }
  KEEL_RETURN_IF_ERROR(records.status());
  return events.status;
}

Result<std::shared_ptr<const HistoryCache::Chunk>> HistoryCache::ChunkAt(const ReadView& view,
                                                                         Revision at) {
  Revision end = view.revision().Next();
  {
    const MutexLock lock(&mutex_);
    read_at_ = view.revision();
    if (const auto after = chunks_.upper_bound(at); after != chunks_.end()) {
      Entry& entry = after->second;
      if (entry.chunk->begin() <= at) {
        entry.used_at = ++uses_;
        return entry.chunk;
      }
      end = std::min(end, entry.chunk->begin());
    }
  }
  const auto chunk = std::make_shared<Chunk>(at, end);
  KEEL_RETURN_IF_ERROR(chunk->Load(view, {bytes_max_ / kChunksPerCache, revision_bytes_max_}));
  Keep(chunk);
  return std::shared_ptr<const Chunk>(chunk);
}

void HistoryCache::Keep(std::shared_ptr<const Chunk> chunk) {
  const MutexLock lock(&mutex_);
  // Another thread may have read some of these revisions meanwhile.
  const auto after = chunks_.upper_bound(chunk->begin());
  if (after != chunks_.end() && after->second.chunk->begin() < chunk->end()) return;
  size_bytes_ += chunk->size_bytes();
  // The new chunk stays even if one huge revision makes it larger than the cache.
  for (const uint64_t spared_uses : {kRecentUses, uint64_t{0}}) {
    for (auto at = chunks_.begin(); at != chunks_.end() && size_bytes_ > bytes_max_;) {
      const auto oldest = at++;
      if (uses_ - oldest->second.used_at < spared_uses) continue;
      size_bytes_ -= oldest->second.chunk->size_bytes();
      chunks_.erase(oldest);
    }
  }
  const Revision end = chunk->end();
  chunks_[end] = {.chunk = std::move(chunk), .used_at = ++uses_};
}

void HistoryCache::DropIfUnused(Revision current) {
  const MutexLock lock(&mutex_);
  if (chunks_.empty() || current <= read_at_ + kUnusedRevisionsMax) return;
  chunks_.clear();
  size_bytes_ = 0;
}

void HistoryCache::Clear() {
  const MutexLock lock(&mutex_);
  chunks_.clear();
  size_bytes_ = 0;
}

size_t HistoryCache::size_bytes() const {
  const MutexLock lock(&mutex_);
  return size_bytes_;
}

}  // namespace keel::kv
