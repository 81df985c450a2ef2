// Decides how much of the log a member keeps.
//
// An entry may go when the state has it durably, and when neither a member that is behind nor the
// archive needs it. Members and the archive can hold only a limited number of bytes back; beyond
// that a member gets a snapshot, and the archive a gap.
//
// This class decides and does no I/O. The node owns it, and it belongs to the node role.
#pragma once

#include <cstdint>
#include <span>

#include "raft/io.h"
#include "raft/progress.h"
#include "server/node/storage/log_sizes.h"

namespace keel::node {

class LogRetention {
 public:
  // NodeOptions explains these.
  struct Options {
    uint64_t every_ms = 0;
    uint64_t kept_bytes_min = 0;
    uint64_t kept_bytes_max = 0;
    uint64_t archive_hold_bytes_max = 0;
  };
  LogRetention(const Options& options, const LogSizes::Start& log)
      : options_(options), sizes_(log), base_(log.base) {}

  // Must be called with each write of the core.
  void OnWrite(const raft::Persist& persist);
  // Must be called after each step. Returns whether the core has dropped entries that are still on
  // disk.
  [[nodiscard]] bool MoveBase(Index base_of_core);

  // Returns true once in each period.
  [[nodiscard]] bool BeginCheck(uint64_t now_ms);
  struct State {
    Index applied;
    Index durable;
  };
  // Returns whether the state has not synced itself since the last call, although it has changed.
  // It must then be synced, so that a restart finds it complete and the log can be deleted.
  [[nodiscard]] bool NeedsSync(const State& state);

  struct Users {
    Index durable;   // the state has the entries up to here
    Index archived;  // the archive has them up to here
    Index snapshot;  // the oldest snapshot that is being sent ends here; none: there is none
    std::span<const raft::Progress> followers;  // empty unless this member leads
  };
  // Returns the index up to which the log can be deleted.
  [[nodiscard]] Index Target(const Users& users) const;
  // A follower that is further behind holds no entries back.
  [[nodiscard]] Index LowestKeptForFollowers() const {
    return sizes_.LowestKeeping(options_.kept_bytes_max);
  }

 private:
  const Options options_;
  LogSizes sizes_;
  Index base_;  // the entries up to here are deleted on disk, or about to be
  uint64_t checked_ms_ = 0;
  Index last_durable_;
};

}  // namespace keel::node
