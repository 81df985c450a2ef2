// The leader's knowledge of one peer, and the limits on messages to it.
//
// probe      the end of the peer's log is unknown: the leader sends one append at a time
// replicate  appends are sent before earlier ones are acknowledged, within the limits
// snapshot   the peer is too far behind for the log: the leader sends only the snapshot
//
// Invariants: match < next; the entries in flight are in [match + 1, next - 1] and within their
// limits.
//
// The leader expects a reply to every message except commit notices, and waits for it with one
// timer per peer. When the timer expires, the leader asks the peer for its position with an empty
// append. It sends entries again only when the reply shows that they are missing. The wait doubles
// while no reply comes. So a dead peer, or a peer with a stuck disk, costs only a few bytes from
// time to time, however far behind it is.
#pragma once

#include <deque>
#include <optional>

#include "raft/message.h"
#include "raft/types.h"

namespace keel::raft {

enum class FlowState : uint8_t { kProbe, kReplicate, kSnapshot };

// Appends that were sent but not yet acknowledged, oldest first.
class Inflight {
 public:
  void Add(Index last, size_t bytes);
  // Removes the appends up to `match`, which have been acknowledged.
  void FreeUpTo(Index match);
  void Clear();

  [[nodiscard]] size_t messages() const { return sent_.size(); }
  [[nodiscard]] size_t bytes() const { return bytes_; }

 private:
  struct Sent {
    Index last;
    size_t bytes = 0;
  };
  std::deque<Sent> sent_;
  size_t bytes_ = 0;
};

struct Progress {
  NodeId id;

  FlowState state = FlowState::kProbe;
  Index match;                    // entries that are durable at the peer and equal the leader's
  Index next{1};                  // the next entry to send
  Index commit_sent;              // the newest commit index sent to the peer
  bool probing = false;           // in state probe: an append is in flight
  bool awaiting = false;          // a message was sent that has no reply yet
  bool connection_broke = false;  // since the last heartbeat reply
  Instant retry_at;               // if awaiting: when to ask the peer again
  DurationMs retry_ms = 0;
  bool fetching = false;  // the driver was asked for entries
  Inflight inflight;

  Index snapshot_needed;  // in state snapshot: the snapshot must cover at least this index
  Index snapshot_index;  // in state snapshot: the end of the snapshot sent; none before it is ready
  Instant snapshot_requested_at;
  std::optional<SnapshotMeta> snapshot_offer;  // the snapshot that was sent and has no reply yet
  bool snapshot_failed = false;  // since the last quorum check, the snapshot's stream broke
  // since the last quorum check, the peer replied to an append or a snapshot
  bool answered = false;

  // Liveness, for check-quorum and read rounds.
  bool active = false;       // the peer has replied since the last quorum check
  bool was_active = false;   // the peer replied between the last two quorum checks
  Instant heard_at;          // the time of its last heartbeat reply
  Instant silent_from;       // an election timeout after its last reply of any kind
  Instant unanswered_since;  // the first heartbeat after that reply; none: none was sent
  Instant steady_since;      // this boot has replied without a pause since then
  Index received;         // its log equals the leader's up to here, durable or not; none: unknown
  Index received_before;  // the value of `received` at the last quorum check
  Index applied;          // index that its state machine has applied
  bool is_disk_idle = false;  // as its last heartbeat reply says
  DurationMs disk_ms = 0;     // likewise
  uint64_t round_acked = 0;   // the newest broadcast that the peer replied to

  // Health. A peer that is not kWhole counts towards no majority.
  BootId boot;
  Index acknowledged_before;     // acknowledged by an earlier boot, but not yet by this one
  bool lost_entries = false;     // the peer lacks acknowledged entries and does not know it yet
  bool damage_reported = false;  // the leader has told this boot of the peer that it is damaged
  Health health = Health::kWhole;
  Index heal_target;  // if damaged: the leader's last index when the damage was reported
  bool is_handicapped = false;

  // The replacement of a damaged or lost state, beside the flow of entries (rebuild.cc).
  StateHealth state_health = StateHealth::kIntact;
  struct Rebuild {
    Index commit;        // the peer learns no later commit index; none: no rebuild is under way
    Instant request_at;  // when to ask the driver for a snapshot, or to ask again
    std::optional<SnapshotMeta> offer;
    Instant offer_at;  // when to repeat the offer
  };
  Rebuild rebuild;

  // Catching up of learners. A round ends when the peer has every entry that the leader had when
  // the round began.
  Index catchup_target;
  Instant catchup_began_at;
  bool caught_up = false;

  [[nodiscard]] Index CountedMatch() const { return health == Health::kWhole ? match : Index(); }
  [[nodiscard]] bool IsRebuilding() const { return !rebuild.commit.IsNone(); }
  // Returns whether the peer has replied recently; a quorum check alone does not reset this.
  [[nodiscard]] bool IsRecentlyActive() const { return active || was_active; }
  [[nodiscard]] bool IsPaused(size_t inflight_messages_max, size_t inflight_bytes_max) const;

  // Returns whether messages arrive at the peer, according to its replies and the sender of
  // snapshots. `last` is the end of the leader's log.
  [[nodiscard]] bool IsReached(Index last) const;

  void StartReplyTimer(Instant now, DurationMs first_wait_ms);
  void NoteAnswer(Instant now, DurationMs first_wait_ms);
  // Returns whether the leader should ask the peer again now, and if so doubles the wait.
  [[nodiscard]] bool IsRetryDue(Instant now, DurationMs wait_ms_max);

  void BecomeProbe(Index next_index);
  void BecomeReplicate();
  void BecomeSnapshot(Instant now, Index needed);

  // Records that the peer has acknowledged everything up to `index`. Returns false if that was
  // known.
  bool Acknowledge(Index index);
  // Records that the peer refused an append whose prev.index was `refused`. The logs may match at
  // `meeting`. Returns false if the refusal is outdated.
  bool Refuse(Index refused, Index meeting);
};

}  // namespace keel::raft
