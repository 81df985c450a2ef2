// The types that pass between a core and its driver: one event in, one update out.
//
// The driver handles the parts of an Output in this order:
//   1. It starts to write `persist`: the vote first, then the snapshot, then the entries. The log
//      is truncated at the first of these entries. Writes complete in order; several may be in
//      flight. PersistDone reports each write, or the last of a group. A failed write is final: the
//      driver stops the member.
//   2. It sends `send_now`. These messages do not confirm that anything is durable.
//   3. It sends `send_after_persist` once write `after` has completed. It drops these messages if
//      the member stops.
//   4. It applies `committed` in order and reports this with Applied.
//   5. It serves each read in `reads_ready` once the applied index has reached the read's index.
//   6. It fetches `snapshots_wanted` and `entries_wanted`, and reports back.
//   7. It passes `proposals`, `config_changes` and `transfers` on to the clients.
// The driver also sends a Tick at `wake_at` if no other event comes before.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "raft/config.h"
#include "raft/message.h"
#include "raft/types.h"

namespace keel::raft {

// ---- events in ----

struct Tick {};

// A batch of commands. The driver chooses the number `batch`, and ProposalResult returns it.
struct Propose {
  uint64_t batch = 0;
  std::vector<Payload> payloads;
};

struct ReadRequest {
  std::vector<ReadId> ids;
};

struct ChangeConfig {
  uint64_t change = 0;  // chosen by the driver; ConfigChangeResult returns it
  std::vector<ConfigOp> ops;
  Payload context;  // data of the driver, stored after the config in its entry
};

struct TransferLeadership {
  NodeId target;  // none: the core chooses the best member
};

struct PersistDone {
  PersistId id;  // this write and all earlier ones have completed
};

// Without an index, it says that the driver is making progress within an entry that takes long.
struct Applied {
  Index index;
};

// The driver has durable state up to `index` and has dropped, or will drop, its log up to there.
// The driver should keep the entries after a snapshot until its receiver has them. Otherwise the
// core asks for another snapshot, and under load the peer would never catch up.
struct Compact {
  Index index;
};

// Answers SnapshotWanted: the snapshot's data is at `peer`, or will be when the InstallSnapshot
// that follows arrives there. If the snapshot has become too old for the peer, the core sends
// another SnapshotWanted instead.
struct SnapshotReady {
  NodeId peer;
  SnapshotMeta meta;
};

// The stream to `peer` broke, or the driver can make no snapshot now. The core asks again later.
struct SnapshotFailed {
  NodeId peer;
  bool is_refused = false;  // the stream did reach the peer
};

// Answers EntriesWanted with any number of contiguous entries from `first` on, or with none if the
// log no longer has that index.
struct EntriesFetched {
  NodeId peer;  // as in EntriesWanted; none for the core's own state machine
  Index first;
  std::vector<Entry> entries;
};

// The urgent connection to `peer` broke. `refused` means that the peer's machine also refused a new
// one, so that its process has ended and is not merely unreachable.
struct PeerLost {
  NodeId peer;
  bool refused = false;
};

// The driver has found damage in its state that only a snapshot can repair. The core ignores this
// while it installs one, so the driver repeats it until Raft::state_health() shows it.
struct StateDamaged {};

// Says whether this member lacks something that a leader needs for its duties outside of Raft, such
// as access to the archive. That only matters for the choice of the leader (fitness.cc).
struct Degraded {
  bool is_degraded = false;
};

using Event = std::variant<Tick, Message, Propose, ReadRequest, ChangeConfig, TransferLeadership,
                           PersistDone, Applied, Compact, SnapshotReady, SnapshotFailed,
                           EntriesFetched, PeerLost, StateDamaged, Degraded>;

struct Input {
  Instant now;  // driver's monotonic clock at the event; never goes back
  Event event;
};

// ---- updates out ----

struct Persist {
  PersistId id;  // none: nothing to write
  std::optional<Vote> vote;
  std::optional<SnapshotMeta> snapshot;  // install it, then drop the old log as `keeps_log` says
  bool keeps_log = false;      // true: drop only entries that the snapshot covers; false: drop all
  std::vector<Entry> entries;  // the log is truncated at the first one's index

  [[nodiscard]] bool IsEmpty() const { return id.IsNone(); }
};

struct ReadReady {
  ReadId id;
  Index index;
};

enum class ReadRefusal : uint8_t { kNoLeader, kLeaderChanged, kTooMany, kTimedOut };
[[nodiscard]] std::string_view ToString(ReadRefusal refusal);

struct ReadRefused {
  ReadId id;
  ReadRefusal reason = ReadRefusal::kNoLeader;
};

// The core asks for a snapshot for `peer`. It asks again if Options::snapshot_timeout_ms pass
// without an answer, or without a reply of the peer after an answer. If the peer reaches the log in
// another way, the request ends, and a later answer is ignored.
struct SnapshotWanted {
  NodeId peer;
  Index at_least;
};

struct EntriesWanted {
  NodeId peer;  // none: for the core's own state machine
  Index first;
  size_t size_bytes_max = 0;  // return at least one entry, even if it is larger
};

enum class ProposalRefusal : uint8_t {
  kNone,
  kNotLeader,        // send the proposal to the leader
  kTransferring,     // leadership is being transferred; try again
  kTooLarge,         // never accepted: larger than Options::entry_bytes_max
  kUncommittedFull,  // too many bytes are uncommitted or not durable; try again
  kApplyBacklog,     // too many bytes are committed but not applied; try again
};
[[nodiscard]] std::string_view ToString(ProposalRefusal refusal);

// The first `accepted` commands got the indexes from `first` on; the rest were refused. An accepted
// command is not yet committed. It has succeeded when the entry at its index is applied with
// `term`, and is lost when an entry of another term is applied there.
struct ProposalResult {
  uint64_t batch = 0;
  size_t accepted = 0;
  Index first;
  Term term;
  ProposalRefusal refusal = ProposalRefusal::kNone;
};

struct ConfigChangeResult {
  uint64_t change = 0;
  ConfigRefusal refusal = ConfigRefusal::kNone;
  Index index;
  Term term;
};

enum class TransferOutcome : uint8_t {
  kStarted,
  kAlreadyThere,  // the target is already the leader
  kNotLeader,
  kUnknownTarget,  // the target cannot lead, or no member can
  kBusy,           // another transfer is under way
  kTimedOut,       // the target did not take over within an election timeout; this core still leads
};
[[nodiscard]] std::string_view ToString(TransferOutcome outcome);

// Reports on a transfer that the driver requested. Transfers that the core starts by
// itself have no result. A successful transfer has no final result either, because the core
// then stops leading; the same holds if the core stops leading for another reason.
struct TransferResult {
  NodeId target;  // the requested target; once started, the chosen member
  TransferOutcome outcome = TransferOutcome::kStarted;
};

enum class NoticeKind : uint8_t {
  kDamaged,  // this core has lost acknowledged entries: mark its directory as damaged
  kHealed,   // this core is no longer damaged: remove the mark from its directory
  kRemoved,  // this member was removed from the cluster: stop it
  // `peer` is a voter but came back with an empty directory, so that it has forgotten its votes.
  // The core sends it no entries and does not count it until the driver has replaced it by a member
  // with a new id, or removed it. A leader that has not heard from the voter yet cannot detect the
  // loss. So the driver must never start a core with an empty directory under an id that had a
  // directory before.
  kPeerWiped,
};

struct Notice {
  NoticeKind kind = NoticeKind::kHealed;
  NodeId peer;
};

struct Output {
  Persist persist;
  std::vector<Message> send_now;
  std::vector<Message> send_after_persist;
  PersistId after;  // the write that send_after_persist waits for; set if that list is not empty
  std::vector<Entry> committed;
  std::vector<ReadReady> reads_ready;
  std::vector<ReadRefused> reads_refused;
  std::vector<SnapshotWanted> snapshots_wanted;
  std::vector<EntriesWanted> entries_wanted;
  std::vector<ProposalResult> proposals;
  std::vector<ConfigChangeResult> config_changes;
  std::vector<TransferResult> transfers;
  std::vector<Notice> notices;
  Instant wake_at;

  // Empties every part and keeps the buffers.
  void Clear();
};

}  // namespace keel::raft
