// The core's view of its log: the term of every index, and the newest entries.
//
// Terms are kept as runs, so their memory grows with the number of elections, not of entries.
// Entries are cached up to a limit in bytes; the core asks the driver for older ones. The class
// does not know which entries are durable, committed or applied.
//
// Invariants: base <= cache start - 1 <= last; runs ascend in index and in term; cached entries are
// contiguous up to last.
#pragma once

#include <deque>
#include <optional>
#include <vector>

#include "base/ring.h"
#include "raft/types.h"

namespace keel::raft {

class Log {
 public:
  Log() = default;
  explicit Log(Position base) : base_(base), last_(base), cached_from_(base.index.Next()) {}

  // Returns the position before the first entry, which a snapshot or a compacted state covers.
  [[nodiscard]] Position base() const { return base_; }
  [[nodiscard]] Position last() const { return last_; }
  [[nodiscard]] Index first() const { return base_.index.Next(); }

  // Returns nothing for an index below the base or beyond the last entry.
  [[nodiscard]] std::optional<Term> TermAt(Index index) const;
  [[nodiscard]] bool Matches(Position position) const;

  // Returns the last position at or below `index` whose term is at most `term`, but never below the
  // base. A log that differs from this one at `index` may still agree with it there (Raft §5.3).
  [[nodiscard]] Position LastAtOrBelow(Index index, Term term) const;

  // Requires entry.index == last().index + 1 and a term that is not lower than the last one.
  void Append(Entry entry);
  // Appends entries of `last.term` up to `last.index` without their content, and empties the cache.
  void AppendUncached(Position last);
  // Removes `from` and all later entries. Requires from > base().index.
  void TruncateFrom(Index from);
  // Makes `index` the base. Requires base().index <= index <= last().index.
  void CompactTo(Index index);
  // Removes all entries; the log then begins after `base`.
  void Reset(Position base);

  [[nodiscard]] bool IsCached(Index index) const {
    return index >= cached_from_ && index <= last_.index;
  }
  [[nodiscard]] const Entry& At(Index index) const;

  // Appends entries from `from` up to `to` to `out` while their total cost is within `bytes_max`,
  // but always at least one. Returns their cost. Requires IsCached(from).
  size_t Slice(Index from, Index to, size_t bytes_max, std::vector<Entry>* out) const;

  // Drops the oldest cached entries up to `upto` until the cache is within `bytes_max`.
  void Evict(Index upto, size_t bytes_max);
  [[nodiscard]] size_t cached_bytes() const { return cached_bytes_; }
  [[nodiscard]] Index cached_from() const { return cached_from_; }
  [[nodiscard]] size_t term_run_count() const { return runs_.size(); }

  void CheckInvariants() const;

 private:
  friend class Inspector;

  struct TermRun {
    Index first;
    Term term;
  };

  void DropFront();

  Position base_;
  Position last_;
  std::deque<TermRun> runs_;  // runs after the base
  Ring<Entry> cache_;         // entries [cached_from_, last_]
  Index cached_from_{1};
  size_t cached_bytes_ = 0;
};

}  // namespace keel::raft
