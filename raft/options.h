// The times and limits of one core. They never change while the core lives.
//
// Every queue of the core has its limit here, with a comment on what happens at the limit.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "raft/types.h"

namespace keel::raft {

struct Options {
  NodeId id;
  BootId boot;
  uint64_t seed = 0;  // for this core's random numbers; use a new one for every member and boot

  DurationMs heartbeat_ms = 100;
  // A follower suspects a silent leader after this time at the latest. All members must have the
  // same value, because check-quorum and stickiness depend on it.
  DurationMs election_timeout_ms = 1000;
  // The lower limit of that time; failure_detector.h chooses between the two. If it is not lower,
  // a follower always waits for the whole election timeout.
  DurationMs suspicion_ms_min = UINT32_MAX;
  // When they suspect the leader, the voters campaign one after the other, this far apart.
  DurationMs campaign_gap_ms = 5;
  // Whether a member that starts asks for pre-votes without waiting for an election timeout. The
  // members that hear from a leader refuse them.
  bool campaigns_at_start = false;
  // A snapshot offer that has neither succeeded nor failed after this time is repeated.
  DurationMs snapshot_timeout_ms = 60'000;

  // The core refuses larger commands with ProposalRefusal::kTooLarge.
  size_t entry_bytes_max = 8u << 20;
  // The core refuses a larger ChangeConfig::context with ConfigRefusal::kContextTooLarge.
  size_t config_context_bytes_max = 256u << 10;
  // An append carries at most this many bytes of entries, but always at least one entry.
  size_t message_bytes_max = 1u << 20;
  // Unacknowledged bytes and messages per follower. At the limit the leader sends it no more
  // entries.
  size_t inflight_bytes_max = 4u << 20;
  size_t inflight_messages_max = 256;
  // Bytes of the leader's entries that are not yet committed and durable. At the limit it refuses
  // proposals with kUncommittedFull.
  size_t uncommitted_bytes_max = 64u << 20;
  // Bytes of delivered entries that are not yet applied. At the limit further entries wait in the
  // log, and the leader refuses proposals with kApplyBacklog.
  size_t unapplied_bytes_max = 64u << 20;
  // Bytes of committed entries in one Output, which always has room for at least one entry.
  size_t committed_batch_bytes_max = 4u << 20;
  // Durable entries in memory for followers and the state machine. The core asks the driver for
  // older entries. Entries that all of them have received may use only a sixteenth of this.
  size_t cache_bytes_max = 32u << 20;
  // Reads that wait for a round, for the term's first commit, or for the leader's reply. At the
  // limit further reads are refused with ReadRefusal::kTooMany.
  size_t reads_pending_max = 65'536;

  // Returns an empty text if the options are valid, or else the error and how to correct it.
  [[nodiscard]] std::string Validate() const;
};

}  // namespace keel::raft
