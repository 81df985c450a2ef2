// Reads the history of keys from a view: their changes, newest first, and the revision at a time.
//
// There are two searches. One reads the versions of the keys, which is cheap for a small range. The
// other goes back through the revision index, and then through the queue of the kept prefix, which
// is cheap for a range with recent changes. Nothing tells in advance which is cheaper, so they take
// turns until one has found the page. docs/design/growth.md gives the alternatives.
//
// Both searches add the changes that they find to one sorted set. The reader moves a change from
// there to the page only when it knows all newer changes. It knows them once the first search has
// read the last key, or the second one has passed the change's revision. Only then does it read the
// value. One thread at a time uses a reader, and the view must outlive it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kv/engine/value_files.h"
#include "kv/index/dead_ranges.h"
#include "kv/index/kept_history.h"
#include "kv/read/read_view.h"

namespace keel::kv {

// A place in the list of all changes, which has newer revisions first, and the changes of one
// revision in the order in which they were made.
struct ChangePosition {
  Revision revision;
  uint32_t sub = 0;

  friend bool operator<(const ChangePosition& a, const ChangePosition& b) {
    return a.revision != b.revision ? a.revision > b.revision : a.sub < b.sub;
  }
};

struct PastChange {
  struct Version {
    KeyValue kv;             // without the key
    size_t value_bytes = 0;  // before the value was cut
  };
  std::string key;
  Revision revision;
  RevisionOrigin origin;  // its time is 0 if there is no record
  std::optional<Version> before;
  std::optional<Version> after;
};

// Says how far back the history of some keys reaches, and where it is.
struct HistoryExtent {
  [[nodiscard]] static Result<HistoryExtent> Of(const ReadView& view, const KeyRange& keys);

  HistoryStart start;
  // If the keys are under one kept prefix, this queue has their changes up to `queued`.
  uint64_t queue = 0;
  Revision queued;
};

// Reads one page of changes in steps. The work for a page is bounded, so it may have no changes.
class ChangePageReader {
 public:
  struct Options {
    KeyRange keys;
    ChangePosition start;  // at or before the view's revision
    // The list ends before this revision. The view's engine must have every version from it on.
    Revision after;
    HistoryExtent extent = {};
    size_t changes_max = 100;
    size_t value_bytes_max = SIZE_MAX;  // longer values are cut
    // The limits of the two searches. The page ends early when both are reached.
    size_t records_max = 20'000;
    size_t index_entries_max = 1'000'000;
  };
  ChangePageReader(const ReadView& view, Options options);

  // Works for a millisecond at most, unless it waits for the disk. Returns the amount of work in
  // bytes. Requires !done().
  [[nodiscard]] Result<size_t> Step();
  [[nodiscard]] bool done() const { return phase_ == Phase::kDone; }
  [[nodiscard]] size_t held_bytes() const { return held_bytes_; }

  // These two require done(). next() is the start of the next page, or nothing after the last.
  [[nodiscard]] std::vector<PastChange>& changes() { return changes_; }
  [[nodiscard]] std::optional<ChangePosition> next() const;

 private:
  enum class Phase : uint8_t { kSearch, kLoad, kDone };

  // Returns false after the last key.
  [[nodiscard]] bool MoveToNextKey();
  [[nodiscard]] Result<size_t> SearchNextKey();
  [[nodiscard]] Result<size_t> SearchNextWindow();
  [[nodiscard]] Result<size_t> LoadNextChange();
  [[nodiscard]] Result<RevisionOrigin> LoadOrigin(Revision revision);
  // Reads the version at the iterator. Returns nothing for a deletion or a record of another key.
  [[nodiscard]] Result<std::optional<PastChange::Version>> LoadVersion(std::string_view prefix);
  void AddFound(ChangePosition at, std::string_view key);
  [[nodiscard]] bool IsFull() const { return found_.size() > options_.changes_max; }

  const Options options_;
  const std::unique_ptr<EngineIterator> iterator_;
  const std::unique_ptr<EngineIterator> index_iterator_;
  const RecordRange bounds_;
  DeadRanges::Reader jumps_;            // over keys that have not existed since options_.after
  std::string prefix_ = bounds_.after;  // of the last key that was searched
  ValueReader values_;
  Phase phase_ = Phase::kSearch;
  // The keys of the first changes that were found: one more than a page takes, because the
  // next page starts there.
  std::map<ChangePosition, std::string> found_;
  ChangePosition searched_;  // every change before this position has been considered
  uint64_t window_revisions_ = 4;
  size_t records_ = 0;
  size_t index_entries_ = 0;
  size_t read_bytes_ = 0;
  size_t page_bytes_ = 0;
  size_t held_bytes_ = 0;
  std::vector<PastChange> changes_;
};

// Returns the newest revision from `oldest` on that was made at or before the time; revision 1 for
// a time before the first write. Returns none if the view's records of times do not tell.
// The span comes from TimeJumps::Find.
[[nodiscard]] Result<Revision> FindRevisionAt(const ReadView& view, Revision oldest,
                                              uint64_t time_ms, const TimeSpan<Revision>& span);
// The same within an extent, with the revision's time. Among queued changes it finds the newest one
// that was made by then.
[[nodiscard]] Result<HistoryStart> FindStateAt(const ReadView& view, const HistoryExtent& extent,
                                               uint64_t time_ms, const TimeSpan<Revision>& span);

}  // namespace keel::kv
