// Computes the cluster's time from the wall clocks of all voters. The leader stamps this time on
// log entries, so that one wrong clock, even the leader's own, has no effect.
//
// There is one rule: the agreed time advances with the monotonic clock, and is corrected only as
// far as a majority of the voters proves it wrong. So silent voters change nothing. A follower
// hears only the leader, whose agreed time then stands for the majority.
//
// Votes, heartbeats and their replies carry a ClockReport. It may have been under way for long, for
// example if all members were paused. But it was sent after the message whose time it echoes, so
// the receiver knows the earliest and the latest time that the sender's clock can show now.
//
// After a start, a member takes the agreed time from another one. If none has it, the rule corrects
// the time of the log's last entry. That time may be slow until a majority has confirmed it.
// docs/design/time.md has the whole design. The class does no I/O and belongs to the node role.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "base/clock.h"
#include "base/ids.h"
#include "raft/config.h"
#include "server/node/messages/peer_message.h"

namespace keel::node {

class ClusterClock {
 public:
  struct Options {
    NodeId self;
    const Clock* clock = nullptr;
    uint64_t silence_ms_max = 0;  // a clock that was last heard longer ago is ignored
    uint64_t log_time_ms = 0;     // at the member's start
  };
  explicit ClusterClock(const Options& options) : options_(options) {}

  [[nodiscard]] ClockReport ReportFor(NodeId peer) const;
  void OnReport(NodeId peer, const ClockReport& report);

  struct Now {
    uint64_t cluster_ms = 0;
    uint64_t monotonic_ms = 0;
  };
  // Corrects the agreed time, and returns the cluster's time. `leader` may be none.
  [[nodiscard]] Now Read(const raft::Config& config, NodeId leader);
  // Returns whether Read() has proved that the agreed time is not slow. A TTL that began at a slow
  // time would end early once the time is corrected.
  [[nodiscard]] bool is_confirmed() const { return is_confirmed_; }
  // Returns whether another member's confirmed time is ahead, although both have agreed. Either
  // this member was suspended, or the other's monotonic clock has jumped. Taking the later time
  // might delete keys, so the time stays unconfirmed until the wall clocks or a leader decide.
  [[nodiscard]] bool is_disputed() const { return is_disputed_; }
  // Returns the time that the wall clock of `peer` should show now, or nothing if the peer has been
  // silent for too long.
  [[nodiscard]] std::optional<uint64_t> WallMsOf(NodeId peer) const;

 private:
  // The times that a clock may show now.
  struct Bounds {
    uint64_t earliest_ms = 0;
    uint64_t latest_ms = 0;
  };
  struct Heard {
    // `sent_ms` is the report's wall time or its agreed time.
    [[nodiscard]] Bounds BoundsOf(uint64_t sent_ms, uint64_t monotonic_ms) const;

    ClockReport report;
    uint64_t at_ms = 0;  // on the monotonic clock
    // A majority has shown that the sender's time is this much fast, so that begins no new dispute.
    uint64_t settled_lead_ms = 0;
  };

  // Returns how far the sender's agreed time is at least ahead of this member's.
  [[nodiscard]] uint64_t LeadOf(const Heard& heard) const;
  [[nodiscard]] const Heard* FindRecent(NodeId peer, uint64_t monotonic_ms) const;
  // Returns nothing if the clocks of a majority are unknown.
  [[nodiscard]] std::optional<Bounds> MajorityBounds(const raft::Config& config,
                                                     const ClockReport& own) const;
  // Returns the latest time that it can be now, by the clocks of a majority or by the confirmed
  // time of another member.
  [[nodiscard]] uint64_t LatestPossibleMs(const raft::Config& config, const ClockReport& own) const;

  const Options options_;
  std::map<NodeId, Heard> heard_;
  std::optional<uint64_t> agreed_offset_ms_;  // the agreed time minus the monotonic one
  bool is_confirmed_ = false;
  bool is_disputed_ = false;
  // When the last dispute began, and when Read() last ran, on the monotonic clock.
  uint64_t disputed_ms_ = 0;
  uint64_t read_ms_ = 0;
};

}  // namespace keel::node
