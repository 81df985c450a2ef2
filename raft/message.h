// The messages between cores.
//
// Every message carries its sender, its receiver and the sender's term. Messages may be lost,
// duplicated, delayed and reordered. A member counts towards a majority only if its replies report
// that it is healthy.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "raft/types.h"

namespace keel::raft {

// The health of a reply's sender. Only kWhole counts towards a majority.
enum class Health : uint8_t {
  kWhole,
  kDamaged,  // its log has lost entries that it may have acknowledged
  kEmpty,    // the member started with an empty directory and has received nothing yet
};

// The health of a member's state machine, from best to worst. It has no effect on votes and
// acknowledgements. A leader sends a snapshot to each member with a worse one (rebuild.cc).
enum class StateHealth : uint8_t {
  kIntact,
  kDamaged,  // parts cannot be read: the member applies what it can, and leads as a last resort
  kLost,     // the member has started without it, so it neither applies nor campaigns
};

// Requests a vote or a pre-vote (Raft §5.2, §9.6). A pre-vote for `for_term` does not start that
// term.
struct VoteRequest {
  bool pre = false;
  bool forced = false;  // set by a leadership transfer: stickiness does not apply
  Term for_term;
  // the number of the campaign, so that old replies do not count (cockroach 123297)
  uint64_t round = 0;
  Position last;
};

struct VoteReply {
  bool pre = false;
  bool granted = false;
  bool removed = false;  // the candidate was removed from the cluster and should stop
  Term for_term;
  uint64_t round = 0;
  bool has_leader = false;  // the voter is a leader, or hears one
};

struct AppendRequest {
  Position prev;
  Index commit;
  std::vector<Entry> entries;
  // The append has no entries and only reports the commit index. The leader expects no
  // acknowledgement.
  bool is_commit_notice = false;
};

struct AppendReply {
  bool success = false;
  Health health = Health::kWhole;
  BootId boot;
  Index match;    // on success: entries up to here are durable and equal the leader's log
  Index refused;  // on refusal: the prev.index that did not match
  Position hint;  // on refusal: where the follower's log may match the leader's
};

struct HeartbeatRequest {
  Index commit;
  uint64_t round = 0;   // counts the leader's broadcasts in this term
  BootId healed_boot;   // this boot of a damaged receiver becomes healthy
  Index healed_from;    // once its durable log reaches this index
  BootId damaged_boot;  // this boot lacks entries that an earlier one acknowledged
  // The leader has no reply to its last two heartbeats from the receiver, or from a majority.
  bool is_unanswered = false;
  DurationMs patience_ms = 0;  // see FailureDetector::PatienceMs()
};

// A HeartbeatReply with this round answers a message of an older term. Only its term counts.
inline constexpr uint64_t kNoRound = 0;

struct HeartbeatReply {
  uint64_t round = 0;
  Health health = Health::kWhole;
  BootId boot;
  Index commit;
  Index received;  // its log equals the leader's up to here, durable or not; none: unknown
  Index applied;   // index that its state machine has applied
  bool is_disk_idle = false;  // it has sent the acknowledgements for all that it has received
  DurationMs disk_ms = 0;     // how long its recent writes take
  StateHealth state_health = StateHealth::kIntact;
  bool is_degraded = false;
  // It has no room for the leader's entries or snapshot. The leader's driver sets this on arrival.
  bool is_full = false;
};

// Tells the receiver to campaign at once (dissertation §3.10).
struct TimeoutNow {};

// The core receives this message once all data of the snapshot has arrived. The driver streams the
// data.
struct InstallSnapshot {
  SnapshotMeta meta;
};

struct ReadIndexRequest {
  std::vector<ReadId> ids;
};

struct ReadIndexReply {
  std::vector<ReadId> ids;
  Index index;
  bool refused = false;
  bool too_many = false;  // the leader has too many pending reads, but still leads
};

using Body =
    std::variant<VoteRequest, VoteReply, AppendRequest, AppendReply, HeartbeatRequest,
                 HeartbeatReply, TimeoutNow, InstallSnapshot, ReadIndexRequest, ReadIndexReply>;

struct Message {
  NodeId from;
  NodeId to;
  Term term;
  Body body;
};

// No real term or index exceeds this limit. It keeps a faulty peer from making counters overflow.
inline constexpr uint64_t kOrdinalMax = uint64_t{1} << 62;

// Returns whether a correct core could have sent the message: the ids are set, terms and indexes
// are in range, and entries are contiguous with terms that never decrease. The core drops and
// counts other messages.
[[nodiscard]] bool IsWellFormed(const Message& message);

// Returns whether the message uses the urgent connection. Entries and snapshots do not, so that
// they never delay other messages.
[[nodiscard]] bool IsUrgent(const Message& message);

// Returns one line for people, such as "1>2 append, term 3, after 4:2, commit 4, entries 5:3".
[[nodiscard]] std::string ToString(const Message& message);

}  // namespace keel::raft
