// The state that a member has read from disk when its core starts.
//
// The driver creates the object with the base of the log, adds the log's entries in order, and sets
// the other fields. A member of a new cluster starts from the cluster's initial config at index 0;
// a member that joins a cluster starts without a config.
#pragma once

#include <memory>
#include <utility>

#include "raft/config_history.h"
#include "raft/log.h"
#include "raft/types.h"

namespace keel::raft {

class InitialState {
 public:
  // The log begins after `base`: a snapshot, a compacted state, or index 0 with the initial config.
  // A null config means that the member knows no config yet.
  explicit InitialState(SnapshotMeta base = {});

  // Adds the next entry of the log. Entries must be contiguous, and a config entry must decode.
  // About `cache_bytes_max` of the newest entries stay in memory.
  void Add(Entry entry, size_t cache_bytes_max = size_t{32} << 20);
  // Adds entries of one term up to `last`, none of them a config. The core fetches their content
  // when it needs it.
  void AddUncached(Position last) { log_.AppendUncached(last); }

  Vote vote;
  // The driver's state is durable up to this index. If it is before the base, the state is lost,
  // and the core requests a snapshot from the leader.
  Index applied;
  // The state is lost, even if the log reaches back to it: the driver cannot open it.
  bool state_lost = false;
  // The log has lost entries that the member may have acknowledged; the vote is intact.
  bool damaged = false;

  [[nodiscard]] const Log& log() const { return log_; }
  [[nodiscard]] const ConfigHistory& configs() const { return configs_; }

 private:
  friend class Raft;

  Log log_;
  ConfigHistory configs_;
};

}  // namespace keel::raft
