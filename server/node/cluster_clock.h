// Computes the cluster's time from the wall clocks of all voters. The leader stamps this time on
// log entries, so that one wrong clock, even the leader's own, has no effect.
//
// Every vote and every heartbeat reply carries the wall clock of its sender, so a new leader knows
// the clocks of a majority from the start. The time is the lower median of all voters' clocks. A
// voter that has been silent for too long counts as one whose clock is slow. So the time is right
// as long as the voters that are silent or have a wrong clock are a minority, and it is never too
// late as long as those with a wrong clock are a minority. A time that is too early corrects
// itself: the log's time stands still until the clocks have caught up. A time that is too late
// could not be corrected, because the log's time never goes back. A leader that knows no other
// clock uses its own. So does one whose clock is within half a second of the median.
//
// A late message makes its sender's clock seem slow, and a time that is too early shortens the TTL
// of a new key for good. So a member whose clock has agreed with a majority in the last ten
// seconds, and has not jumped since, never uses an earlier time than its own.
//
// The class does no I/O and belongs to the node role.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "base/ids.h"
#include "raft/config.h"

namespace keel::node {

class ClusterClock {
 public:
  struct Options {
    NodeId self;
    uint64_t silence_ms_max = 0;  // a clock that was last heard longer ago is ignored
  };
  explicit ClusterClock(const Options& options) : options_(options) {}

  // The two clocks of this member, read at the same moment. The other members' clocks are kept
  // relative to the monotonic one, because the wall clock may jump.
  struct Now {
    uint64_t monotonic_ms = 0;
    uint64_t wall_ms = 0;
  };

  // Records that the wall clock of `peer` shows `wall_ms` now.
  void Note(NodeId peer, uint64_t wall_ms, uint64_t monotonic_ms);
  // Records whether this member's clock agrees with a majority. The node calls it regularly.
  void CheckOwnClock(const raft::Config& config, const Now& now);
  [[nodiscard]] uint64_t TimeMs(const raft::Config& config, const Now& now) const;
  // Returns the time that the wall clock of `peer` should show now, or nothing if the peer has been
  // silent for too long.
  [[nodiscard]] std::optional<uint64_t> WallMsOf(NodeId peer, uint64_t monotonic_ms) const;

 private:
  struct Heard {
    uint64_t wall_ms = 0;
    uint64_t at_ms = 0;
  };

  [[nodiscard]] bool IsOwnClockTrusted(const Now& now) const;

  const Options options_;
  std::map<NodeId, Heard> heard_;
  std::optional<Now> agreed_;  // when this member's clock last agreed with a majority
};

}  // namespace keel::node
