#include "kv/watch/watch_hub.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "kv/read/key_history.h"

namespace keel::kv {

namespace {

// If the events of one revision find each watcher this often, the watchers search the events.
constexpr size_t kVisitsPerWatcherMax = 4;

// Larger revisions are not searched for a previous version, because that would delay the writer.
constexpr size_t kSearchedEventsMax = 1'024;

// Reading an event from the history costs as much as passing this many in the ring.
constexpr size_t kPassedPerPicked = 256;

size_t PayloadBytes(const KeyValueView& kv) { return kv.key.size() + kv.value.size(); }

bool SkipsRevisions(Revision last, std::span<const EventView> events) {
  for (const EventView& event : events) {
    if (event.kv.mod != last && event.kv.mod != last.Next()) return true;
    last = event.kv.mod;
  }
  return false;
}

SharedRevision Share(RevisionEvents revision) {
  const auto owner = std::make_shared<std::pair<RevisionEvents, std::vector<EventView>>>();
  auto& [kept, views] = *owner;
  kept = std::move(revision);
  views.reserve(kept.events.size());
  for (const Event& event : kept.events) views.push_back(ViewOf(event));
  return {owner, views};
}

std::shared_ptr<const KeyValueView> Share(KeyValue version) {
  const auto owner = std::make_shared<std::pair<KeyValue, KeyValueView>>();
  owner->first = std::move(version);
  owner->second = ViewOf(owner->first);
  return {owner, &owner->second};
}

bool Wanted(const WatchRequest& request, bool prefix, const EventView& event) {
  const bool unwanted_kind =
      event.kind == EventKind::kPut ? request.without_puts : request.without_deletes;
  if (unwanted_kind) return false;
  return prefix ? event.kv.key.starts_with(request.keys.begin)
                : request.keys.Contains(event.kv.key);
}

EventIndexes Pick(const WatchRequest& request, bool prefix, const SharedRevision& revision) {
  EventIndexes picked;
  for (uint32_t i = 0; i < revision.events.size(); ++i) {
    if (Wanted(request, prefix, revision.events[i])) picked.Add(i);
  }
  return picked;
}

size_t PayloadBytes(const WatchedRevision& watched) {
  size_t bytes = 0;
  for (size_t i = 0; i < watched.picked.size(); ++i) {
    bytes += PayloadBytes(watched.revision.events[watched.picked[i]].kv);
  }
  for (const auto& previous : watched.previous) {
    if (previous != nullptr) bytes += PayloadBytes(*previous);
  }
  return bytes;
}

// The compacted revision decides, not whether the compactor has already deleted the version. Under
// a kept prefix the version lasts for as long as the event does.
bool HasPrevious(const EventView& event, const WatchRequest& request, const ReadView& view) {
  return !event.previous.IsNone() &&
         (event.kv.mod.Prev() >= view.compacted() || view.IsKept(request.keys));
}

// Returns the first revision from which a watcher of these kept keys gets every change.
Revision FirstKeptRevision(const HistoryExtent& extent, const ReadView& view) {
  // Revision 1 has no changes, so a history that begins there is complete.
  const Revision known = extent.start.revision;
  const Revision first = known == Revision(1) ? known : known.Next();
  return std::min(std::max(first, view.restored()), view.compacted());
}

// Reads the previous versions that `watched` lacks, and returns their positions in it. Returns
// OUT_OF_RANGE if they take more than `bytes_max`.
Result<std::vector<size_t>> ReadPrevious(const ReadView& view, const WatchRequest& request,
                                         size_t bytes_max, WatchedRevision* watched) {
  size_t size_bytes = 0;
  std::vector<size_t> positions;
  watched->previous.resize(watched->picked.size());
  for (size_t i = 0; i < watched->picked.size(); ++i) {
    const EventView& event = watched->revision.events[watched->picked[i]];
    if (watched->previous[i] != nullptr || !HasPrevious(event, request, view)) continue;
    KEEL_ASSIGN_OR_RETURN(auto previous, view.VersionAt(event.kv.key, event.previous));
    if (!previous.has_value()) continue;
    watched->previous[i] = Share(std::move(*previous));
    positions.push_back(i);
    size_bytes += sizeof(KeyValue) + sizeof(KeyValueView) + PayloadBytes(*watched->previous[i]);
    if (size_bytes > bytes_max) return OutOfRange("the previous values are too large");
  }
  return positions;
}

// A revision must reach a watcher whole. If it cannot, the watcher ends as after a compaction,
// because every client knows that it must then read its keys again.
bool EndIfTooLarge(const Status& read, Revision revision, Pulled* pulled) {
  if (read.code() != Code::kOutOfRange) return false;
  pulled->compacted = revision.Next();
  pulled->is_too_large = true;
  return true;
}

}  // namespace

WatchHub::WatchHub(const Options& options, Revision current)
    : options_(options),
      history_({options.history_bytes_max, options.revision_bytes_max}),
      current_(current),
      index_(options.secret) {}

void WatchHub::Reset(Revision current) { SkipTo(current, nullptr); }

void WatchHub::PublishSummary(const EventSummary& events) {
  const KeySet changed(events.keys);
  SkipTo(events.last, events.first == current().Next() ? &changed : nullptr);
}

void WatchHub::SkipTo(Revision current, const KeySet* changed) {
  const MutexLock lock(&mutex_);
  if (current == current_) return;
  ring_.clear();
  ring_bytes_ = 0;
  // Idle watchers may have missed changes that came with the snapshot, but no earlier ones.
  for (uint32_t i = 0; i < watchers_.size(); ++i) {
    Watcher& watcher = watchers_[i];
    if (!watcher.used) continue;
    const KeyRange& keys = watcher.request.keys;
    if (changed != nullptr && !(keys.Contains(keys.begin) && changed->Overlaps(keys))) continue;
    SkipIfUnconcerned(&watcher);
    watcher.last = current;
    if (!watcher.asleep || watcher.next > current) continue;
    SetAsleep(&watcher, false);
    watcher.listener->OnReady(WatcherId(i + 1));
  }
  current_ = current;
}

bool WatchHub::SkipIfUnwatched(Revision last) {
  const MutexLock lock(&mutex_);
  if (watcher_count_ != 0) return false;
  ring_.clear();
  ring_bytes_ = 0;
  current_ = last;
  return true;
}

void WatchHub::Publish(std::span<const EventView> events) {
  if (events.empty()) return;
  const Revision last = events.back().kv.mod;
  KEEL_CHECK(events.front().kv.mod > current())
      << "revision " << events.front().kv.mod.value() << " after " << current().value();
  history_.DropIfUnused(last);
  if (SkipIfUnwatched(last)) return;
  if (SkipsRevisions(current(), events)) return Reset(last);
  std::vector<SharedRevision> revisions = CopyRevisions(events);
  const MutexLock lock(&mutex_);
  for (SharedRevision& revision : revisions) {
    WakeWatchersOf(revision);
    const size_t bytes = sizeof(RingEntry) + CostBytes(revision.events);
    ring_.push_back({.revision = std::move(revision), .previous = {}, .bytes = bytes});
    ring_bytes_ += bytes;
  }
  current_ = last;
  TrimRing();
}

void WatchHub::TrimRing() {
  while (ring_bytes_ > options_.ring_bytes_max && !ring_.empty()) {
    ring_bytes_ -= ring_.front().bytes;
    ring_.pop_front();
  }
}

void WatchHub::WakeWatchersOf(const SharedRevision& revision) {
  const size_t visits_max = kVisitsPerWatcherMax * watchers_.size() + revision.events.size();
  size_t visits = 0;
  for (const EventView& event : revision.events) {
    found_.clear();
    index_.Find(event.kv.key, &found_);
    visits += found_.size();
    if (visits > visits_max) {
      FindByWatcher(revision);
      return Wake(found_, revision.number());
    }
    Wake(found_, revision.number());
  }
}

void WatchHub::FindByWatcher(const SharedRevision& revision) {
  std::vector<std::string_view> keys;
  keys.reserve(revision.events.size());
  for (const EventView& event : revision.events) keys.push_back(event.kv.key);
  std::ranges::sort(keys);
  found_.clear();
  for (uint32_t slot = 0; slot < watchers_.size(); ++slot) {
    if (!watchers_[slot].used) continue;
    const KeyRange& range = watchers_[slot].request.keys;
    const auto first = std::ranges::lower_bound(keys, std::string_view(range.begin));
    if (first != keys.end() && range.Contains(*first)) found_.push_back(slot);
  }
}

void WatchHub::Wake(std::span<const IntervalIndex::WatcherSlot> members, Revision revision) {
  for (const IntervalIndex::WatcherSlot member : members) {
    Watcher& watcher = watchers_[member];
    watcher.last = revision;
    if (!watcher.asleep || revision < watcher.next) continue;
    // No earlier revision concerns the watcher, so it need not read them.
    watcher.next = revision;
    SetAsleep(&watcher, false);
    watcher.listener->OnReady(WatcherId(member + 1));
  }
}

WatchHub::Watcher& WatchHub::At(WatcherId watcher) {
  KEEL_CHECK(watcher.value() - 1 < watchers_.size() && watchers_[watcher.value() - 1].used)
      << "no watcher " << watcher.value();
  return watchers_[watcher.value() - 1];
}

const WatchHub::Watcher& WatchHub::At(WatcherId watcher) const {
  return const_cast<WatchHub*>(this)->At(watcher);
}

WatcherId WatchHub::Add(const WatchRequest& request, WatchListener* listener) {
  const MutexLock lock(&mutex_);
  if (free_.empty()) {
    free_.push_back(static_cast<uint32_t>(watchers_.size()));
    watchers_.emplace_back();
  }
  const uint32_t slot = free_.back();
  free_.pop_back();
  ++watcher_count_;
  Watcher& watcher = watchers_[slot];
  watcher = Watcher{.listener = listener,
                    .used = true,
                    .prefix = request.keys == PrefixRange(request.keys.begin),
                    .request = request};
  watcher.next = request.start.IsNone() ? current_.Next() : request.start;
  watcher.last = current_;
  SetAsleep(&watcher, watcher.next > current_);
  index_.Add(request.keys, slot);
  return WatcherId(uint64_t{slot} + 1);
}

void WatchHub::Remove(WatcherId id) {
  const MutexLock lock(&mutex_);
  Watcher& watcher = At(id);
  const auto slot = static_cast<uint32_t>(id.value() - 1);
  index_.Remove(watcher.request.keys, slot);
  SetAsleep(&watcher, false);
  watcher = Watcher();
  free_.push_back(slot);
  --watcher_count_;
}

bool WatchHub::InRing(Revision next) const { return next >= first_in_ring(); }

void WatchHub::SkipIfUnconcerned(Watcher* watcher) const {
  if (watcher->next > watcher->last) watcher->next = std::max(watcher->next, current_.Next());
}

bool WatchHub::ChooseRing(Watcher* watcher, const ReadView& view) const {
  if (!InRing(watcher->next)) SkipIfUnconcerned(watcher);
  watcher->request.starts_compacted &= watcher->next < view.compacted();
  if (watcher->request.starts_compacted) return false;
  // The ring also has revisions that are compacted.
  if (watcher->next < view.compacted()) watcher->avoids_ring = false;
  return InRing(watcher->next) && !watcher->avoids_ring;
}

void WatchHub::SetAsleep(Watcher* watcher, bool asleep) {
  if (watcher->asleep == asleep) return;
  watcher->asleep = asleep;
  asleep ? ++asleep_ : --asleep_;
}

std::shared_ptr<const KeyValueView> WatchHub::FindPrevious(const RingEntry& entry,
                                                           uint32_t index) const {
  if (!entry.previous.empty() && entry.previous[index] != nullptr) return entry.previous[index];
  const EventView& event = entry.revision.events[index];
  if (!InRing(event.previous)) return nullptr;
  const SharedRevision& earlier = ring_[event.previous - first_in_ring()].revision;
  const std::span<const EventView> events = earlier.events;
  // Transactions often write the same keys in the same order, so the search begins at `index`.
  for (size_t i = 0; i < std::min(events.size(), kSearchedEventsMax); ++i) {
    const KeyValueView& kv = events[(index + i) % events.size()].kv;
    if (kv.key == event.kv.key) return {earlier.owner, &kv};
  }
  return nullptr;
}

void WatchHub::KeepPrevious(const WatchedRevision& watched, const std::vector<size_t>& positions) {
  const Revision revision = watched.revision.number();
  if (revision > current_ || !InRing(revision)) return;
  RingEntry& entry = ring_[revision - first_in_ring()];
  size_t bytes = 0;
  if (entry.previous.empty()) {
    entry.previous.resize(entry.revision.events.size());
    bytes += entry.previous.size() * sizeof(entry.previous[0]);
  }
  for (const size_t i : positions) {
    std::shared_ptr<const KeyValueView>& kept = entry.previous[watched.picked[i]];
    if (kept != nullptr) continue;
    kept = watched.previous[i];
    bytes += sizeof(KeyValue) + sizeof(*kept) + PayloadBytes(*kept);
  }
  entry.bytes += bytes;
  ring_bytes_ += bytes;
  TrimRing();
}

std::optional<WatchedRevision> WatchHub::PullFromRing(Watcher* watcher, Pulling* pulling) {
  const Revision end = std::min(pulling->view.revision(), current_);
  const Revision last = std::min(end, watcher->last);
  std::vector<WatchedRevision>& revisions = pulling->pulled.revisions;
  size_t passed_events = 0;
  for (; watcher->next <= last && (revisions.empty() || pulling->bytes < pulling->bytes_max);
       watcher->next = watcher->next.Next()) {
    watcher->avoids_ring =
        passed_events >= options_.passed_events_max && watcher->next >= pulling->view.compacted();
    if (watcher->avoids_ring) break;
    const RingEntry& entry = ring_[watcher->next - first_in_ring()];
    EventIndexes picked = Pick(watcher->request, watcher->prefix, entry.revision);
    passed_events += entry.revision.events.size();
    passed_events -= std::min(passed_events, kPassedPerPicked * picked.size());
    if (picked.empty()) continue;
    WatchedRevision watched{
        .revision = entry.revision, .picked = std::move(picked), .previous = {}};
    bool is_complete = true;
    for (size_t i = 0; watcher->request.previous && i < watched.picked.size(); ++i) {
      const uint32_t index = watched.picked[i];
      const bool exists =
          HasPrevious(entry.revision.events[index], watcher->request, pulling->view);
      watched.previous.push_back(exists ? FindPrevious(entry, index) : nullptr);
      if (exists && watched.previous.back() == nullptr) is_complete = false;
    }
    if (!is_complete) return watched;
    pulling->bytes += PayloadBytes(watched);
    revisions.push_back(std::move(watched));
  }
  // No later revision concerns the watcher, so it skips all of them.
  if (watcher->next > last) watcher->next = std::max(watcher->next, end.Next());
  SetAsleep(watcher, watcher->next > current_);
  pulling->pulled.synced = watcher->asleep;
  return std::nullopt;
}

Status WatchHub::PullFromView(WatcherId id, const WatchRequest& request, Revision next,
                              Pulling* pulling) {
  const ReadView& view = pulling->view;
  Pulled& pulled = pulling->pulled;
  std::vector<RevisionEvents> found;
  HistoryExtent extent;
  Revision first = view.compacted();
  if (next < first && view.IsKept(request.keys)) {
    KEEL_ASSIGN_OR_RETURN(extent, HistoryExtent::Of(view, request.keys));
    first = FirstKeptRevision(extent, view);
  }
  if (next < first) {
    pulled.compacted = first;
  } else if (next <= view.revision()) {
    std::optional<EventKind> left_out;
    if (request.without_puts) left_out = EventKind::kPut;
    if (request.without_deletes) left_out = EventKind::kDelete;
    // The revision index still has the compacted changes that the compactor has not queued yet.
    const size_t bytes_max = pulling->bytes_max;
    const Status read =
        next <= extent.queued
            ? history_.ReadKept(view, extent, next, bytes_max, request.keys, &found, &next,
                                left_out)
            : history_.Read(view, next, bytes_max, request.keys, &found, &next, left_out);
    if (read.code() != Code::kOutOfRange) KEEL_RETURN_IF_ERROR(read);
    if (found.empty()) EndIfTooLarge(read, next, &pulled);
  }
  for (RevisionEvents& revision : found) {
    // Previous versions can make the revisions much larger than the history has counted.
    if (request.previous && !pulled.revisions.empty() && pulling->bytes >= pulling->bytes_max) {
      next = revision.revision;
      break;
    }
    WatchedRevision watched{.revision = Share(std::move(revision))};
    watched.picked = Pick(request, false, watched.revision);
    if (watched.picked.empty()) continue;
    if (request.previous) {
      const Status read =
          ReadPrevious(view, request, options_.revision_bytes_max, &watched).status();
      if (EndIfTooLarge(read, watched.revision.number(), &pulled)) break;
      KEEL_RETURN_IF_ERROR(read);
    }
    pulling->bytes += PayloadBytes(watched);
    pulled.revisions.push_back(std::move(watched));
  }
  const MutexLock lock(&mutex_);
  Watcher& watcher = At(id);
  watcher.next = KEEL_MUTANT(kWatchTwice48) && InRing(next.Prev()) ? next.Prev() : next;
  SetAsleep(&watcher, !pulled.compacted.has_value() && watcher.next > current_);
  pulled.synced = watcher.asleep;
  return Status::Ok();
}

std::optional<Pulled> WatchHub::PullFromMemory(WatcherId id, const ReadView& view,
                                               size_t bytes_max) {
  const MutexLock lock(&mutex_);
  Watcher& watcher = At(id);
  if (!ChooseRing(&watcher, view)) return std::nullopt;
  Pulling pulling{.view = view, .bytes_max = bytes_max};
  const bool needs_disk = PullFromRing(&watcher, &pulling).has_value();
  if (needs_disk && pulling.pulled.revisions.empty()) return std::nullopt;
  return std::move(pulling.pulled);
}

Result<Pulled> WatchHub::Pull(WatcherId id, const ReadView& view, size_t bytes_max) {
  Pulling pulling{.view = view, .bytes_max = bytes_max};
  MutexLock lock(&mutex_);
  if (KEEL_MUTANT(kWatchGap48) && !ring_.empty()) {
    At(id).next = std::max(At(id).next, first_in_ring());
  }
  if (!ChooseRing(&At(id), view)) {
    At(id).avoids_ring = false;
    const Watcher copy = At(id);
    lock.Unlock();
    KEEL_RETURN_IF_ERROR(PullFromView(id, copy.request, copy.next, &pulling));
    return std::move(pulling.pulled);
  }
  while (InRing(At(id).next)) {
    std::optional<WatchedRevision> incomplete = PullFromRing(&At(id), &pulling);
    if (!incomplete.has_value()) break;
    const WatchRequest request = At(id).request;
    lock.Unlock();
    const Result<std::vector<size_t>> positions =
        ReadPrevious(view, request, options_.revision_bytes_max, &*incomplete);
    if (EndIfTooLarge(positions.status(), incomplete->revision.number(), &pulling.pulled)) break;
    // The next pull reports the failure, so that the revisions before it are not lost.
    if (!positions.ok() && !pulling.pulled.revisions.empty()) break;
    KEEL_RETURN_IF_ERROR(positions.status());
    lock.Lock();
    KeepPrevious(*incomplete, *positions);
    At(id).next = incomplete->revision.number().Next();
    pulling.bytes += PayloadBytes(*incomplete);
    pulling.pulled.revisions.push_back(std::move(*incomplete));
  }
  return std::move(pulling.pulled);
}

WatchHub::Position WatchHub::PositionOf(WatcherId watcher) const {
  const MutexLock lock(&mutex_);
  const Watcher& at = At(watcher);
  return {.synced = at.asleep, .revision = at.asleep ? current_ : at.next.Prev()};
}

size_t WatchHub::ring_bytes() const {
  const MutexLock lock(&mutex_);
  return ring_bytes_;
}

size_t WatchHub::behind_count() const {
  const MutexLock lock(&mutex_);
  return watcher_count_ - asleep_;
}

}  // namespace keel::kv
