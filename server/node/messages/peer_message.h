// All messages between running members of a cluster: those of the Raft cores, and those of the
// nodes around them.
//
// Plain values; any thread may use them. server/node/messages/wire.h encodes them.
#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "base/payload.h"
#include "kv/command/types.h"
#include "kv/index/state.h"
#include "raft/io.h"
#include "raft/message.h"
#include "server/node/messages/disk_report.h"
#include "server/node/messages/outcome.h"

namespace keel::node {

// The clocks of a message's sender (server/node/cluster_clock.h). 0 means unknown.
struct ClockReport {
  uint64_t wall_ms = 0;
  uint64_t monotonic_ms = 0;
  uint64_t agreed_ms = 0;
  uint64_t echo_ms = 0;  // monotonic_ms of the last report that the sender has from the receiver
  bool is_confirmed = false;  // agreed_ms is known not to be slow

  friend bool operator==(const ClockReport&, const ClockReport&) = default;
};

// A message of the core, with the clocks of its sender.
struct CoreMessage {
  raft::Message message;
  ClockReport clock = {};  // empty in messages that may be delayed in a queue
  // Only together with the clocks: the newest cluster version that the sender supports.
  uint32_t version_max = 0;
  // In a leader's messages: see server/node/apply/voided_entries.h.
  std::vector<raft::Position> voided = {};
  // In heartbeats: see server/node/storage/log_retention.h.
  Index log_needed_after = {};
  DiskReport disk = {};                     // only together with the clocks
  DiskNeed disk_need = DiskNeed::kUnknown;  // in heartbeats
};

// Commands that a follower forwards to the leader. Each command is forwarded at most once under its
// sequence number, and these numbers only grow, so the leader never accepts a command twice
// (pitfall 58).
struct Forward {
  struct Item {
    uint64_t sequence = 0;
    Payload command;

    friend bool operator==(const Item&, const Item&) = default;
  };
  raft::BootId boot;  // the sender's boot
  std::vector<Item> items;
  Term term;  // the commands may enter the log only in this term

  friend bool operator==(const Forward&, const Forward&) = default;
};

// The leader's reply to a Forward: for each command its index in the log, or a refusal, which
// proves that the command is in no log.
struct ForwardReply {
  struct Item {
    uint64_t sequence = 0;
    Index index;  // none: refused
    raft::ProposalRefusal refusal = raft::ProposalRefusal::kNone;
    Rejection rejection = Rejection::kNone;

    friend bool operator==(const Item&, const Item&) = default;
  };
  raft::BootId boot;  // of the member that sent the Forward
  Term term;
  std::vector<Item> items;

  friend bool operator==(const ForwardReply&, const ForwardReply&) = default;
};

// One chunk of a snapshot for a member that the log can no longer bring up to date. `transfer`
// identifies the snapshot. The bytes are in the snapshot format, which has its own checksums.
struct SnapshotChunk {
  uint64_t transfer = 0;
  raft::Position last;  // the last entry that the snapshot contains
  uint64_t number = 0;  // from 0
  // Empty: the sender asks for the receiver's progress after it has sent all chunks before
  // `number`.
  Payload bytes;

  friend bool operator==(const SnapshotChunk&, const SnapshotChunk&) = default;
};

// The receiver's progress.
struct SnapshotAck {
  uint64_t transfer = 0;
  uint64_t chunk_count = 0;  // chunks that are written
  bool complete = false;
  bool refused = false;         // the receiver cannot accept the snapshot now
  uint64_t received_count = 0;  // chunks that are written or wait for the disk
  // Set in the reply to a progress request if chunks that were sent before it did not arrive.
  bool misses_chunks = false;

  friend bool operator==(const SnapshotAck&, const SnapshotAck&) = default;
};

// A request to the leader's lease clock. Sending it twice does no harm.
struct LeaseRequest {
  raft::BootId boot;  // the sender's boot
  uint64_t sequence = 0;
  kv::LeaseId lease;
  bool renews = false;  // true: renew the lease; false: return its remaining time

  friend bool operator==(const LeaseRequest&, const LeaseRequest&) = default;
};

struct LeaseReply {
  raft::BootId boot;
  uint64_t sequence = 0;
  LeaseQueryResult result;

  friend bool operator==(const LeaseReply&, const LeaseReply&) = default;
};

// A membership change that a follower forwards to the leader, once.
struct MemberChangeRequest {
  raft::BootId boot;  // the sender's boot
  uint64_t sequence = 0;
  std::vector<raft::ConfigOp> ops;
  std::string members;  // new or changed names and addresses, as an encoded Membership
  bool claims = false;
  uint32_t version = 0;

  friend bool operator==(const MemberChangeRequest& a, const MemberChangeRequest& b) = default;
};

struct MemberChangeReply {
  enum class Outcome : uint8_t { kApplied = 0, kRefused = 1, kSuperseded = 2, kUnknown = 3 };
  raft::BootId boot;
  uint64_t sequence = 0;
  Outcome outcome = Outcome::kUnknown;
  raft::ConfigRefusal refusal = raft::ConfigRefusal::kNone;
  raft::Position position;  // of the applied entry

  friend bool operator==(const MemberChangeReply&, const MemberChangeReply&) = default;
};

// The chain hashes of the sender's data, at the indexes where every member computes them.
struct ChainHashes {
  std::vector<kv::ChainHash> hashes;

  friend bool operator==(const ChainHashes&, const ChainHashes&) = default;
};

struct ValueName {
  std::string key;
  Revision mod;

  friend bool operator==(const ValueName&, const ValueName&) = default;
};

// Asks for copies of damaged values. The peer sends a reply for each one that it has.
struct ValueRequest {
  std::vector<ValueName> names;

  friend bool operator==(const ValueRequest&, const ValueRequest&) = default;
};

struct ValueReply {
  ValueName name;
  Payload value;

  friend bool operator==(const ValueReply&, const ValueReply&) = default;
};

using PeerMessage = std::variant<CoreMessage, Forward, ForwardReply, SnapshotChunk, SnapshotAck,
                                 LeaseRequest, LeaseReply, MemberChangeRequest, MemberChangeReply,
                                 ChainHashes, ValueRequest, ValueReply>;

}  // namespace keel::node
