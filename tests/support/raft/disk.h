// The simulated disk of one member: its durable vote and log, and the writes in progress.
//
// Writes wait in a queue, in order, until CompleteNext makes them durable. Within one write the
// vote becomes durable first, then the snapshot, then the truncation of the log, then the entries.
// A crash loses the waiting writes, or keeps a prefix of them. Faults change the durable contents.
// The disk has no clock: its driver decides when a write completes. One thread.
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/prng.h"
#include "raft/initial_state.h"
#include "raft/io.h"

namespace keel::raft {

class Disk {
 public:
  // Called with the part of a write that became durable.
  using OnDurable = std::function<void(const Persist& done)>;

  Disk() = default;
  // A disk that already holds a log: `entries` must follow `base` without a gap.
  Disk(Vote vote, SnapshotMeta base, const std::vector<Entry>& entries);

  // ---- durable contents ----
  [[nodiscard]] const Vote& vote() const { return vote_; }
  [[nodiscard]] const SnapshotMeta& base() const { return base_; }
  [[nodiscard]] const std::deque<Entry>& entries() const { return entries_; }
  [[nodiscard]] Index last() const { return base_.last.index + entries_.size(); }
  // Requires base().last.index < index <= last().
  [[nodiscard]] const Entry& At(Index index) const {
    return entries_[index - base_.last.index - 1];
  }
  [[nodiscard]] std::optional<Term> TermAt(Index index) const;
  // Returns entries from `first` on, up to `size_bytes_max` but at least one, or none if the log no
  // longer holds `first`.
  [[nodiscard]] std::vector<Entry> Read(Index first, size_t size_bytes_max) const;
  // The member's last boot number, which the disk keeps with the vote.
  [[nodiscard]] BootId boot() const { return boot_; }
  [[nodiscard]] bool is_damaged() const { return is_damaged_; }
  [[nodiscard]] bool is_wiped() const { return is_wiped_; }
  // True if the disk has lost entries that it had confirmed, and has no mark of damage.
  [[nodiscard]] bool HasLied() const { return last() < confirmed_; }
  // Returns a description of what is wrong with the log, or "" if Raft could have written it.
  [[nodiscard]] std::string Defect() const;
  // Returns the state from which a core starts. `applied` is the last index that the state machine
  // has applied.
  [[nodiscard]] InitialState Restore(Index applied, size_t cache_bytes_max) const;

  // ---- writing ----
  void Queue(Persist persist) { waiting_.push_back(std::move(persist)); }
  [[nodiscard]] bool HasWaiting() const { return !waiting_.empty(); }
  [[nodiscard]] const std::deque<Persist>& waiting() const { return waiting_; }
  // Makes the oldest waiting write durable. Requires HasWaiting().
  Persist CompleteNext();
  // Drops the entries that `base` covers. Does nothing if the log already starts later.
  void CompactTo(const SnapshotMeta& base);
  // Starts a new, empty log after this state.
  void BeginLogAfter(const SnapshotMeta& state);
  void SetBoot(BootId boot) { boot_ = boot; }
  // A damaged member keeps this mark until the core reports that it is healed.
  void SetDamaged(bool is_damaged) { is_damaged_ = is_damaged; }

  // ---- faults ----
  // Loses the waiting writes. With a `prng`, a random prefix of them becomes durable first.
  void Crash(Prng* prng, const OnDurable& on_durable);
  // Loses the log from `from` on. If `is_marked` is false, the member does not notice the damage.
  // Requires base().last.index < from.
  void LoseEntriesFrom(Index from, bool is_marked);
  void Wipe();

 private:
  void Write(const Persist& persist);

  Vote vote_;
  BootId boot_;
  SnapshotMeta base_;
  std::deque<Entry> entries_;
  Index confirmed_;  // the end of the log before entries were lost without a mark
  bool is_damaged_ = false;
  bool is_wiped_ = false;
  std::deque<Persist> waiting_;
};

}  // namespace keel::raft
