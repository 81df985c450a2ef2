// Confirms linearizable reads in batches with ReadIndex (dissertation §6.4). A read captures the
// commit index when it arrives, and is served once a majority has confirmed a broadcast that
// started later.
//
// Reads that arrive together share a round. A round never confirms reads that arrived after it
// began, and each read id is used once: a retry is a new read (etcd 20418).
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

#include "raft/types.h"

namespace keel::raft {

struct PendingReads {
  NodeId requester;  // this member, or the follower that forwarded the reads
  std::vector<ReadId> ids;
  Index index;  // the commit index when the reads arrived
};

class ReadRounds {
 public:
  void Add(PendingReads reads);
  // Returns whether reads are waiting for a broadcast.
  [[nodiscard]] bool WantsRound() const { return !waiting_.empty(); }
  // Called when broadcast number `round` is sent. It will confirm all waiting reads.
  void BeginRound(uint64_t round);
  // Called when a majority has confirmed `round`. Moves the reads of this and all earlier rounds to
  // `out`.
  void Confirm(uint64_t round, std::vector<PendingReads>* out);
  // Moves all reads to `out`. Called when the leader steps down.
  void TakeAll(std::vector<PendingReads>* out);

  [[nodiscard]] size_t read_count() const { return read_count_; }
  [[nodiscard]] bool HasRoundInFlight() const { return !in_flight_.empty(); }

  // The arguments are the leader's newest broadcast and its commit index.
  void CheckInvariants(uint64_t round, Index commit) const;

 private:
  friend class Inspector;

  struct Round {
    uint64_t number = 0;
    std::vector<PendingReads> reads;
  };
  std::vector<PendingReads> waiting_;
  std::deque<Round> in_flight_;
  size_t read_count_ = 0;
};

}  // namespace keel::raft
