// Decides how much of the log a member keeps.
//
// An entry may go when the state has it durably, and when neither another member nor the archive
// needs it. The leader knows which entries the members need, and tells the followers, because any
// of them may lead next. A member that has not been told since its start keeps all entries.
//
// For a member or an archive that is catching up, only the disk limits the log. One that makes no
// progress also has a limit in bytes, because each start reads the whole log. Beyond the limits a
// member gets a snapshot, and the archive a gap.
//
// This class decides and does no I/O. The node owns it, and it belongs to the node role.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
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
    uint64_t patience_ms = 0;
    // The log shrinks by at most this much in a period, because writes wait for the deletion.
    uint64_t shrink_bytes_max = uint64_t{256} << 20;
    // However little room there is, a follower that still advances may lag by this much. Its own
    // disk may be just as low, and then it could not take a snapshot.
    uint64_t lag_bytes_max = 0;
  };
  LogRetention(const Options& options, LogSizes log);

  // Must be called with each write of the core.
  void OnWrite(const raft::Persist& persist);
  // Must be called after each step. Returns whether the core has dropped entries that are still on
  // disk.
  [[nodiscard]] bool MoveBase(Index base_of_core);

  // Sets the size of the log that the disk has room for.
  void SetRoom(uint64_t size_bytes) { room_bytes_ = size_bytes; }
  // Keeps the entries up to `last` only for the state, the archive and followers that still
  // advance, because they may be unreadable or are being purged. Other members get a snapshot.
  void DropEarly(Index last) { unwanted_ = std::max(unwanted_, last); }

  // Must be called when a snapshot that ends at `last` begins, advances or arrives.
  void OnSnapshotProgress(NodeId peer, Index last, uint64_t now_ms);
  // The leader calls this many times in each period. `own` is durable in its own log.
  void TrackFollowers(std::span<const raft::Progress> peers, Index own, uint64_t now_ms);
  // Must be called when the leader or the term changes.
  void ForgetFollowers();
  // The members need the entries after this index. A follower gets it from the leader.
  [[nodiscard]] Index needed_after() const { return needed_after_; }
  void SetNeededAfter(Index index) { needed_after_ = index; }

  // Returns true once in each period, and more often while the log exceeds its room.
  [[nodiscard]] bool BeginCheck(uint64_t now_ms);
  struct State {
    Index applied;
    Index durable;
  };
  // Returns whether the state has not synced itself since the last call, although it has changed.
  // It must then be synced, so that a restart finds it complete and the log can be deleted.
  [[nodiscard]] bool NeedsSync(const State& state);

  // Must be called in each period. The archive has the entries up to `archived`.
  void TrackArchive(Index archived, uint64_t now_ms);
  // Returns the index up to which the log can be deleted, if the state has it up to `durable`.
  // No member gets the entries up to `skipped` any more.
  [[nodiscard]] Index Target(Index durable, Index skipped = {}) const;
  [[nodiscard]] const LogSizes& sizes() const { return sizes_; }

 private:
  struct Consumer {
    Index position;  // it has, or is receiving, everything up to here
    uint64_t catches_up_until_ms = 0;
    uint64_t advances_until_ms = 0;
  };
  [[nodiscard]] Index FindFarBehind() const;

  const Options options_;
  LogSizes sizes_;
  Index base_;  // the entries up to here are deleted on disk, or about to be
  uint64_t checked_ms_ = 0;
  Index last_durable_;
  Index unwanted_;
  uint64_t room_bytes_ = UINT64_MAX;
  uint64_t size_after_check_bytes_;
  uint64_t shrinks_to_bytes_ = 0;  // the lowest size for this period
  Index needed_after_;
  Index lagging_after_{UINT64_MAX};  // see lag_bytes_max
  Consumer archive_;
  uint64_t archive_hold_bytes_ = options_.archive_hold_bytes_max;
  std::map<NodeId, Consumer> followers_;  // empty unless this member leads
  bool is_new_leader_ = true;             // until the first TrackFollowers
  Index far_behind_;  // a follower that advances below this index is catching up
};

}  // namespace keel::node
