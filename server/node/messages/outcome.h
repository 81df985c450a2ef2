// The outcomes of proposals and lease requests. Each proposal gets exactly one of three.
//
// Applied: it took effect, and this is the result. Dropped: it has not taken effect and never will,
// so it is safe to retry. Unknown: it may have taken effect or may still do so; only the client can
// judge whether a retry is safe. Plain values; any thread may use them.
#pragma once

#include <cstdint>
#include <string_view>
#include <variant>

#include "base/ids.h"
#include "base/once_callback.h"
#include "kv/command/outcome.h"
#include "raft/io.h"

namespace keel::node {

// When the proposal reached each step, by this node's monotonic clock; 0: it did not reach it.
struct ProposalTimes {
  uint64_t requested_ms = 0;  // this node received it
  uint64_t submitted_ms = 0;  // when the leader was given the proposal
  uint64_t committed_ms = 0;  // this node learned that it is committed
  uint64_t applied_ms = 0;
};

struct Applied {
  Index index;
  Term term;
  kv::Outcome outcome;
  ProposalTimes times;
};

enum class DropReason : uint8_t {
  kNoLeader,       // no leader was known within the timeout
  kOverloaded,     // there are too many proposals, or they are too large together: retry later
  kTooLarge,       // the proposal is larger than the largest allowed entry
  kSuperseded,     // an entry of another leader replaced it in the log
  kShuttingDown,   // this node is shutting down and had not submitted it
  kConfigRefused,  // the membership change is not allowed; Dropped::config gives the reason
  kNeedsUpgrade,   // the command belongs to a later cluster version
  kMalformed,      // the command cannot be decoded
  kTimeUnknown,    // the command has a TTL, and the cluster's time is not confirmed
  kOneDisk,        // it is a client's write, and a restored cluster has no second voter yet
  kNoSpace,        // a disk that the quorum needs has no room
  kShortOfSpace,   // the disks have no room now; this says nothing about earlier attempts
};
[[nodiscard]] std::string_view ToString(DropReason reason);

// Why the leader has not passed a command to its core. Part of the format of messages between
// members; the names are those of DropReason.
enum class Rejection : uint8_t {
  kNone = 0,
  kNeedsUpgrade = 1,
  kMalformed = 2,
  kTimeUnknown = 3,
  kOneDisk = 4,
  kNoSpace = 5,
  kShortOfSpace = 6,
  kAwaitsSpace = 7,  // the proposer tries again, and ends with kShortOfSpace
};

struct Dropped {
  DropReason reason = DropReason::kNoLeader;
  raft::ConfigRefusal config = raft::ConfigRefusal::kNone;
  ProposalTimes times;
};

enum class UnknownReason : uint8_t {
  kLeaderChanged,  // its leader lost the leadership, and the proposal was not applied soon after
  kLinkLost,       // the connection to the leader broke after it was forwarded
  kTimedOut,       // the proposal was not applied within the timeout
  kReplacedBySnapshot,  // a snapshot replaced the log entries that may contain it
  kShuttingDown,        // this node is shutting down
};
[[nodiscard]] std::string_view ToString(UnknownReason reason);

struct Unknown {
  UnknownReason reason = UnknownReason::kLeaderChanged;
  ProposalTimes times;
};

using ProposalOutcome = std::variant<Applied, Dropped, Unknown>;
using ProposalDone = OnceCallback<ProposalOutcome>;

// The answer of the leader's lease clock about a lease. If `led` is false, no leader answered, and
// the other fields mean nothing.
struct LeaseQueryResult {
  bool led = false;
  bool found = false;
  uint64_t seconds = 0;  // the full time to live after a renewal, otherwise the remaining time

  friend bool operator==(const LeaseQueryResult&, const LeaseQueryResult&) = default;
};
using LeaseQueryDone = OnceCallback<LeaseQueryResult>;

}  // namespace keel::node
