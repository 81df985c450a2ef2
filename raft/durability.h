// Tracks which writes the core has issued and which of them the disk has confirmed.
//
// Writes complete in order, and several may be in flight. A truncation lowers the index that writes
// in flight will confirm, so that a late completion never confirms entries that the log no longer
// holds (rabbitmq/ra 637).
#pragma once

#include <algorithm>
#include <deque>

#include "raft/types.h"

namespace keel::raft {

class Durability {
 public:
  Durability() = default;
  // The vote and the log that were recovered from disk are durable.
  Durability(Vote vote, Index index) : vote_(vote), index_(index) {}

  // The log up to this index, and the vote, are on disk.
  [[nodiscard]] Index index() const { return index_; }
  [[nodiscard]] const Vote& vote() const { return vote_; }

  // Issues the next write: when it completes, `vote` and the log up to `last` are durable.
  PersistId Issue(Instant now, const Vote& vote, Index last);
  // The log was truncated: entries from `from` on are not durable, and no write in flight makes
  // them so.
  void TruncateFrom(Index from);
  // A snapshot replaced the log, so earlier writes confirm nothing about the new log.
  void Reset();
  // Write `id` and all earlier writes have completed. An id that was never issued is ignored.
  void Complete(PersistId id, Instant now);
  // Returns how long the slowest of the recent writes took.
  [[nodiscard]] DurationMs slowest_ms() const { return slowest_ms_; }

  [[nodiscard]] bool IsIdle() const { return in_flight_.empty(); }
  [[nodiscard]] bool IsInFlight(PersistId id) const {
    return !in_flight_.empty() && id >= in_flight_.front().id && id <= last_issued_;
  }
  [[nodiscard]] PersistId last_issued() const { return last_issued_; }
  // Returns when the oldest write in flight was issued. Requires !IsIdle().
  [[nodiscard]] Instant OldestIssuedAt() const { return in_flight_.front().issued_at; }
  // Returns for how long the oldest write in flight has waited; 0 if there is none.
  [[nodiscard]] DurationMs WaitingMs(Instant now) const {
    return IsIdle() ? 0 : now - std::min(now, OldestIssuedAt());
  }

  // The arguments are the core's vote and the end of its log.
  void CheckInvariants(const Vote& vote, Index last) const;

 private:
  friend class Inspector;

  struct InFlight {
    PersistId id;
    Instant issued_at;
    Vote vote;
    Index last;
  };
  std::deque<InFlight> in_flight_;
  PersistId last_issued_;
  DurationMs slowest_ms_ = 0;
  Vote vote_;
  Index index_;
};

}  // namespace keel::raft
