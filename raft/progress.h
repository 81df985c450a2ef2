// The leader's knowledge of one peer. `Progress`, at the end of this file, has one part for each
// subject, and the rules that span several of them.
//
// Invariants: match < flow.next; the entries in flight are in [match + 1, flow.next - 1] and within
// their limits.
#pragma once

#include <deque>
#include <optional>

#include "raft/message.h"
#include "raft/types.h"

namespace keel::raft {

struct Progress;

// Appends that were sent but not yet acknowledged, oldest first.
class Inflight {
 public:
  void Add(Index last, size_t bytes);
  // Removes the appends up to `match`, which have been acknowledged.
  void FreeUpTo(Index match);
  void Clear();

  [[nodiscard]] size_t messages() const { return sent_.size(); }
  [[nodiscard]] size_t bytes() const { return bytes_; }

  void CheckInvariants(const Progress& owner) const;

 private:
  friend class Inspector;

  struct Sent {
    Index last;
    size_t bytes = 0;
  };
  std::deque<Sent> sent_;
  size_t bytes_ = 0;
};

// The leader expects a reply to every message except commit notices. When this timer expires, it
// asks the peer for its position with an empty append. It sends entries again only when the reply
// shows that they are missing. The wait doubles while no reply comes. So a dead peer, or a peer
// with a stuck disk, costs only a few bytes from time to time, however far behind it is.
class ReplyTimer {
 public:
  // Does nothing if the timer is running.
  void Start(Instant now, DurationMs first_wait_ms);
  void Stop() { is_running_ = false; }
  void Expire(Instant now) { due_ = now; }
  // Returns whether the leader should ask the peer again now, and if so doubles the wait.
  [[nodiscard]] bool IsRetryDue(Instant now, DurationMs wait_ms_max);
  [[nodiscard]] bool is_running() const { return is_running_; }

 private:
  friend class Inspector;

  bool is_running_ = false;
  Instant due_;
  DurationMs wait_ms_ = 0;
};

// The signs since the last quorum check that appends and snapshots arrive at the peer.
struct Delivery {
  bool answered = false;         // the peer replied to an append or a snapshot
  bool snapshot_failed = false;  // the snapshot's stream broke
  Index received_before;         // PeerStatus::received at that check
};

enum class FlowState : uint8_t {
  kProbe,      // the end of the peer's log is unknown: the leader sends one append at a time
  kReplicate,  // appends are sent before earlier ones are acknowledged, within the limits
  kSnapshot,   // the peer is too far behind for the log: the leader sends only the snapshot
};

// The flow of entries to the peer, and its limits.
struct Flow {
  FlowState state = FlowState::kProbe;
  Index next{1};                  // the next entry to send
  Index commit_sent;              // the newest commit index sent to the peer
  bool probing = false;           // in state probe: an append is in flight
  bool fetching = false;          // the driver was asked for entries
  bool connection_broke = false;  // since the last heartbeat reply
  Inflight inflight;
  ReplyTimer timer;
  Delivery delivery;

  [[nodiscard]] bool IsPaused(size_t inflight_messages_max, size_t inflight_bytes_max) const;
  void NoteAppendSent(Index commit, size_t entries, size_t bytes);
  // If the connection broke before, the messages that were lost with it are repeated at once.
  void NoteHeartbeatReply(Instant now);
};

// The snapshot for a peer in the state kSnapshot. It is empty in the other states.
struct SnapshotTransfer {
  Index needed;                       // the snapshot must cover at least this index
  Instant requested_at;               // or when it last made progress
  std::optional<SnapshotMeta> offer;  // the snapshot that was sent, once the driver has made it

  // Returns whether a peer that has the entries up to `index` has all of the snapshot.
  [[nodiscard]] bool IsCoveredBy(Index index) const { return offer && index >= offer->last.index; }
};

// The replacement of a damaged or lost state, beside the flow of entries (rebuild.cc).
struct Rebuild {
  Index commit;        // the peer learns no later commit index; none: no rebuild is under way
  Instant request_at;  // when to ask the driver for a snapshot, or to ask again
  std::optional<SnapshotMeta> offer;
  Instant offer_at;  // when to repeat the offer
};

// When the peer has replied, for check-quorum, read rounds and the choice of a successor.
class Liveness {
 public:
  // Records any reply, also one of a damaged peer.
  void NoteReply(Instant now, DurationMs election_timeout_ms);
  // Records a reply that counts towards the next quorum check.
  void MarkActive() { is_active_ = true; }
  void AcknowledgeRound(Instant now, uint64_t round);
  void NoteHeartbeatSent(Instant now, DurationMs heartbeat_ms);
  // If the leader was paused, a reply may be waiting unread. So the pause is not the peer's delay.
  void NoteLeaderPause(DurationMs pause_ms);
  void NoteQuorumCheck();
  void ResetSteadyTime() { steady_since_ = Instant(); }

  // Returns whether the peer has replied since the last quorum check.
  [[nodiscard]] bool is_active() const { return is_active_; }
  // Unlike is_active, this is not reset by one quorum check alone.
  [[nodiscard]] bool IsRecentlyActive() const { return is_active_ || was_active_; }
  [[nodiscard]] bool IsSilent(Instant now) const { return now >= silent_from_; }
  // Returns whether the reply to a heartbeat is overdue.
  [[nodiscard]] bool IsUnanswered(Instant now, DurationMs heartbeat_ms) const;
  [[nodiscard]] Instant heard_at() const { return heard_at_; }
  [[nodiscard]] Instant steady_since() const { return steady_since_; }
  [[nodiscard]] uint64_t round_acked() const { return round_acked_; }

 private:
  friend class Inspector;

  bool is_active_ = false;
  bool was_active_ = false;   // the peer replied between the last two quorum checks
  Instant heard_at_;          // the time of its last heartbeat reply
  Instant silent_from_;       // an election timeout after its last reply of any kind
  Instant unanswered_since_;  // the first heartbeat after that reply; none: none was sent
  Instant steady_since_;      // this boot has replied without a pause since then
  uint64_t round_acked_ = 0;  // the newest broadcast that the peer replied to
};

// The peer's description of itself, from its heartbeat replies.
struct PeerStatus {
  Index received;  // its log equals the leader's up to here, durable or not; none: unknown
  Index applied;   // index that its state machine has applied
  bool is_disk_idle = false;
  DurationMs disk_ms = 0;
  bool is_degraded = false;
  bool is_full = false;
  StateHealth state_health = StateHealth::kIntact;
};

// Whether the peer's log has all that the peer has acknowledged, and its repair if it has not.
class Repair {
 public:
  // The new boot should still have the entries up to `match`, but its disk may have lost them.
  void NoteRestart(BootId boot, Index match);
  void NoteReportedHealth(Health reported, bool is_new_boot);
  void NoteAcknowledgement(Index match);
  // Returns true if the peer refuses entries that an earlier boot of it acknowledged. Its disk has
  // lost them, or its directory is an old copy, so it is damaged.
  [[nodiscard]] bool DetectLostEntries(Index refused);
  // The repair ends when the peer has the entries up to `target`.
  void Begin(Index target);
  // Tells the peer that it is damaged, or when it counts as healthy again: once a majority without
  // it holds everything up to its target, including the entry at `term_start`.
  void FillHeartbeat(Index term_start, Index majority_match, HeartbeatRequest* heartbeat) const;

  [[nodiscard]] BootId boot() const { return boot_; }
  [[nodiscard]] Health health() const { return health_; }

 private:
  friend class Inspector;

  BootId boot_;
  Health health_ = Health::kWhole;
  Index acknowledged_before_;     // acknowledged by an earlier boot, but not yet by this one
  bool lost_entries_ = false;     // the peer lacks acknowledged entries and does not know it yet
  bool damage_reported_ = false;  // the leader has told this boot of the peer that it is damaged
  Index heal_target_;             // if damaged: the leader's last index when it learned of that
};

// A learner catches up in rounds. A round ends when the peer has every entry that the leader had
// when the round began. The peer has caught up when a round took less than an election timeout
// (dissertation §4.2.1).
struct CatchUp {
  Index target;
  Instant began_at;
  bool is_done = false;

  void Advance(Index match, Index last, Instant now, DurationMs election_timeout_ms);
};

struct Progress {
  NodeId id;
  Index match;  // entries that are durable at the peer and equal the leader's
  Flow flow;
  SnapshotTransfer snapshot;
  Rebuild rebuild;
  Liveness liveness;
  PeerStatus status;
  Repair repair;
  CatchUp catch_up;

  // A peer that is not whole counts towards no majority.
  [[nodiscard]] bool IsWhole() const { return repair.health() == Health::kWhole; }
  [[nodiscard]] Index CountedMatch() const { return IsWhole() ? match : Index(); }
  [[nodiscard]] bool IsRebuilding() const { return !rebuild.commit.IsNone(); }
  // Returns whether messages arrive at the peer, according to its replies and the sender of
  // snapshots. `last` is the end of the leader's log.
  [[nodiscard]] bool IsReached(Index last) const;

  void BecomeProbe(Index next);
  void BecomeReplicate();
  void BecomeSnapshot(Instant now, Index needed);

  // Records that the peer has acknowledged everything up to `index`. Returns false if that was
  // known.
  bool Acknowledge(Index index);
  // Records that the peer refused an append whose prev.index was `refused`. The logs may match at
  // `meeting`. Returns false if the refusal is outdated.
  bool Refuse(Index refused, Index meeting);
  // Records any reply to an append or a snapshot.
  void NoteAnswer(Instant now, DurationMs first_wait_ms);
  void NoteStatus(const HeartbeatReply& reply, Instant now);
  void NoteConnectionLost();
  void NoteQuorumCheck();
  void NoteRestart(BootId boot);
  // Forgets the peer's acknowledgements. `last` is the end of the leader's log.
  void BeginRepair(Index last);

  void CheckInvariants() const;
};

}  // namespace keel::raft
