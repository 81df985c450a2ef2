// Delivers to every watcher each change of its range exactly once, in the order of revisions and in
// whole revisions, from its start revision on. If the start is compacted, the hub reports that
// instead, unless the range is under a kept prefix whose history reaches back to the start
// (kv/index/kept_history.h).
//
// All watchers share one ring buffer of limited size with the newest revisions. It is empty while
// nobody watches. A watcher consists of a range and the next revision that it must read. Publish
// finds the watchers that a change concerns and wakes the idle ones, which then call Pull. So a
// slow watcher costs the writer nothing and uses no memory. If its next revision is no longer in
// the ring, or the ring has too many changes of other keys, Pull reads the history of a view on the
// caller's thread, without holding a lock (history_cache.h).
// The same next revision leads the watcher back to the ring. Whether a revision is compacted
// depends on the view that is read (etcd 15271, 17529, 18089).
//
// The previous version of a changed key comes from the ring too. If it is older than the ring, the
// first watcher that needs it reads it from a view, and the ring keeps it for the others.
//
// Threads: Publish and Reset belong to the apply role. Any thread may call the other functions, but
// only one pull per watcher at a time. Pull may block for the disk; PullFromMemory does not.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "base/mutex.h"
#include "base/result.h"
#include "kv/auth/key_set.h"
#include "kv/read/read_view.h"
#include "kv/watch/history_cache.h"
#include "kv/watch/interval_index.h"
#include "kv/watch/shared_revision.h"

namespace keel::kv {

using WatcherId = StrongId<struct WatcherIdTag>;

// OnReady is called when an idle watcher has new events. The hub holds its lock during the call, so
// the listener may only post a task or set a flag.
class WatchListener {
 public:
  WatchListener() = default;
  WatchListener(const WatchListener&) = delete;
  WatchListener& operator=(const WatchListener&) = delete;
  virtual ~WatchListener() = default;
  virtual void OnReady(WatcherId watcher) = 0;
};

struct WatchRequest {
  KeyRange keys;
  Revision start;  // none: the next new revision
  bool previous = false;
  bool without_puts = false;
  bool without_deletes = false;
  // The start was compacted when the watch began. The ring may still have it, but then only the
  // kept history decides whether the watcher gets it.
  bool starts_compacted = false;
};

// Ascending indexes. The first one needs no allocation, because most revisions change one key.
class EventIndexes {
 public:
  void Add(uint32_t index) {
    if (size_++ == 0) {
      first_ = index;
    } else {
      others_.push_back(index);
    }
  }
  [[nodiscard]] bool empty() const { return size_ == 0; }
  [[nodiscard]] size_t size() const { return size_; }
  [[nodiscard]] uint32_t operator[](size_t at) const { return at == 0 ? first_ : others_[at - 1]; }

 private:
  uint32_t size_ = 0;
  uint32_t first_ = 0;
  std::vector<uint32_t> others_;
};

// The events of one revision that a watcher wants.
struct WatchedRevision {
  SharedRevision revision;
  EventIndexes picked;  // indexes of the wanted events
  // The previous version for each picked event, if the watcher wants them. It is null if the key
  // was created or the version is compacted.
  std::vector<std::shared_ptr<const KeyValueView>> previous;
};

struct Pulled {
  std::vector<WatchedRevision> revisions;
  // If set, the watcher cannot continue: it must start again at this revision or later.
  std::optional<Revision> compacted;
  // True if all events have been pulled; the listener is called when there are more. If false, the
  // caller must pull again.
  bool synced = false;
  // If true, the reason for `compacted` is that the revision before it does not fit into memory.
  bool is_too_large = false;
};

class WatchHub {
 public:
  struct Options {
    size_t ring_bytes_max = size_t{16} << 20;
    uint64_t secret = 0;  // a random number for the IntervalIndex
    size_t history_bytes_max = size_t{64} << 20;
    // A watcher that passes this many changes of other keys in the ring goes on in the history.
    size_t passed_events_max = 4'096;
    // A watcher ends if its events of one revision, or their previous values, take more memory.
    size_t revision_bytes_max = SIZE_MAX;
  };
  // `current` is the store's revision.
  WatchHub(const Options& options, Revision current);

  // Adds whole revisions, and copies them if anybody watches. If revisions are skipped, as on a
  // standby, it acts like Reset.
  void Publish(std::span<const EventView> events);
  // Acts like Reset, but wakes only the watchers whose keys may have changed.
  void PublishSummary(const EventSummary& events);
  // Empties the ring after a snapshot has replaced the store, or its revision has jumped. The
  // idle watchers then read only the revisions that the hub has not seen.
  void Reset(Revision current);
  // Returns the last revision that was published. Belongs to the apply role, which needs no lock
  // for this because no other thread changes it.
  [[nodiscard]] Revision current() const KEEL_NO_LOCK_ANALYSIS { return current_; }

  // The listener must outlive the watcher.
  [[nodiscard]] WatcherId Add(const WatchRequest& request, WatchListener* listener);
  void Remove(WatcherId watcher);

  // Returns the next revisions of a watcher: as many as fit in `bytes_max`, but at least one if
  // there is one. It returns no revision that is newer than `view`.
  [[nodiscard]] Result<Pulled> Pull(WatcherId watcher, const ReadView& view, size_t bytes_max);
  // Like Pull, but stops where it would need the disk. Returns nothing if that is at once.
  [[nodiscard]] std::optional<Pulled> PullFromMemory(WatcherId watcher, const ReadView& view,
                                                     size_t bytes_max);

  struct Position {
    bool synced = false;
    Revision revision;  // the watcher has pulled all events up to here
  };
  // Returns the watcher's position, for progress notifications.
  [[nodiscard]] Position PositionOf(WatcherId watcher) const;

  [[nodiscard]] HistoryCache& history() { return history_; }
  [[nodiscard]] size_t ring_bytes() const;
  // Never waits for the lock.
  [[nodiscard]] size_t watcher_count() const { return watcher_count_; }
  // Returns the number of watchers that have revisions to read.
  [[nodiscard]] size_t behind_count() const;

  // Aborts if the fields contradict each other. Only tests call it.
  void CheckInvariants() const;

 private:
  struct Watcher {
    Revision next;  // the first revision that the watcher has not read
    Revision last;  // the last revision that may concern the watcher
    WatchListener* listener = nullptr;
    bool asleep = false;  // the watcher has read everything and must be woken for new events
    bool used = false;
    bool prefix = false;       // the range is that of a prefix
    bool avoids_ring = false;  // for the next pull; see `passed_events_max`
    WatchRequest request;
  };

  struct RingEntry {
    SharedRevision revision;
    // The previous versions that were read from a view: empty, or one element for each event.
    std::vector<std::shared_ptr<const KeyValueView>> previous;
    size_t bytes = 0;
  };

  // The state of one pull.
  struct Pulling {
    const ReadView& view;
    size_t bytes_max = 0;
    size_t bytes = 0;
    Pulled pulled = {};
  };

  // Without `changed`, any key may have changed.
  void SkipTo(Revision current, const KeySet* changed);
  void WakeWatchersOf(const SharedRevision& revision) KEEL_REQUIRES(mutex_);
  // Puts each watcher that the revision concerns into found_, once.
  void FindByWatcher(const SharedRevision& revision) KEEL_REQUIRES(mutex_);
  void Wake(std::span<const IntervalIndex::WatcherSlot> members, Revision revision)
      KEEL_REQUIRES(mutex_);
  [[nodiscard]] Watcher& At(WatcherId watcher) KEEL_REQUIRES(mutex_);
  [[nodiscard]] const Watcher& At(WatcherId watcher) const KEEL_REQUIRES(mutex_);
  // Returns false if there is a watcher. Otherwise empties the ring, and advances to `last`.
  [[nodiscard]] bool SkipIfUnwatched(Revision last);
  [[nodiscard]] Revision first_in_ring() const KEEL_REQUIRES(mutex_) {
    return Revision(current_.value() + 1 - ring_.size());
  }
  [[nodiscard]] bool InRing(Revision next) const KEEL_REQUIRES(mutex_);
  // Moves the watcher to the end if no published revision that it has not read concerns it.
  void SkipIfUnconcerned(Watcher* watcher) const KEEL_REQUIRES(mutex_);
  // Returns whether the watcher's next pull reads the ring, and not the history of `view`.
  [[nodiscard]] bool ChooseRing(Watcher* watcher, const ReadView& view) const KEEL_REQUIRES(mutex_);
  void SetAsleep(Watcher* watcher, bool asleep) KEEL_REQUIRES(mutex_);
  void TrimRing() KEEL_REQUIRES(mutex_);
  // Returns the previous version of an event in the ring, or null if it is not in memory.
  [[nodiscard]] std::shared_ptr<const KeyValueView> FindPrevious(const RingEntry& entry,
                                                                 uint32_t index) const
      KEEL_REQUIRES(mutex_);
  void KeepPrevious(const WatchedRevision& watched, const std::vector<size_t>& positions)
      KEEL_REQUIRES(mutex_);
  // Reads from the ring, up to the first revision that lacks a previous version, and returns that
  // revision.
  [[nodiscard]] std::optional<WatchedRevision> PullFromRing(Watcher* watcher, Pulling* pulling)
      KEEL_REQUIRES(mutex_);
  // Is called without the lock.
  [[nodiscard]] Status PullFromView(WatcherId id, const WatchRequest& request, Revision next,
                                    Pulling* pulling);

  const Options options_;
  HistoryCache history_;
  mutable Mutex mutex_;                                 // not held during reads of the engine
  std::deque<RingEntry> ring_ KEEL_GUARDED_BY(mutex_);  // contiguous revisions up to current_
  size_t ring_bytes_ KEEL_GUARDED_BY(mutex_) = 0;
  Revision current_ KEEL_GUARDED_BY(mutex_);
  std::vector<Watcher> watchers_ KEEL_GUARDED_BY(mutex_);
  std::vector<uint32_t> free_ KEEL_GUARDED_BY(mutex_);
  std::atomic<size_t> watcher_count_ = 0;
  size_t asleep_ KEEL_GUARDED_BY(mutex_) = 0;
  IntervalIndex index_ KEEL_GUARDED_BY(mutex_);
  // Kept to reuse its memory.
  std::vector<IntervalIndex::WatcherSlot> found_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::kv
