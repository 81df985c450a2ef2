// Decides when a follower suspects that its leader has failed. Safety never depends on it.
//
// The timeout is twice the longest gap between the leader's recent messages, within the limits in
// Options. The detector also suspects a leader whose process has ended, and one whose heartbeats
// say that it gets no replies from this member or from a majority. Time in which this member itself
// was paused does not count.
//
// If a suspected leader is replaced and then turns out to be alive, the alarm was false. The new
// leader then tells all members to tolerate such a silence for a quarter of an hour. During
// that time they also forget no gap.
//
// The core owns the detector and gives it every time.
#pragma once

#include "raft/message.h"
#include "raft/options.h"
#include "raft/types.h"

namespace keel::raft {

class FailureDetector {
 public:
  explicit FailureDetector(const Options& options);

  // Must be called before each event. Returns true if this member has just been paused.
  [[nodiscard]] bool AdvanceTo(Instant now);
  // Returns true if the message shows that the leader works, which ends any suspicion.
  [[nodiscard]] bool OnLeaderMessage(const Message& message);
  // Must be called for the messages of all members, to find false alarms.
  void OnAnyMessage(const Message& message);
  // Must be called when this member no longer follows the leader, because a later term has begun.
  void StopWatching();
  // Must be called when this member was the leader until now, and others have replaced it.
  void OnDeposed() { heard_at_ = now_; }

  // Returns true if the leader has been silent for too long, and is not suspected yet.
  [[nodiscard]] bool IsOverdue() const { return !deadline_.IsNone() && now_ >= deadline_; }
  void Suspect();
  [[nodiscard]] bool suspects() const { return suspects_; }
  // Returns the time at which the detector needs a tick; none if it needs none.
  [[nodiscard]] Instant NextWake() const;

  // Returns when a leader last worked, as far as this member knows; none if never.
  [[nodiscard]] Instant heard_at() const { return heard_at_; }
  [[nodiscard]] DurationMs TimeoutMs() const;
  // Returns the timeout for a step of an election. It grows with the time without a leader, so that
  // an election ends in any network that suits Options::election_timeout_ms.
  [[nodiscard]] DurationMs ElectionTimeoutMs() const;
  // Returns the silence that false alarms have taught the cluster to tolerate, or 0.
  [[nodiscard]] DurationMs PatienceMs() const { return now_ < patient_until_ ? patience_ms_ : 0; }

 private:
  friend class Inspector;

  struct Leader {
    NodeId id;
    Term term;

    friend bool operator==(const Leader&, const Leader&) = default;
  };

  void NoteGap(DurationMs gap_ms);
  void SetPatience(DurationMs patience_ms);

  const DurationMs heartbeat_ms_;
  const DurationMs timeout_ms_min_;
  const DurationMs timeout_ms_max_;
  Instant now_;

  Leader leader_;
  Instant heard_at_;
  Instant deadline_;  // none: there is no leader to wait for
  bool suspects_ = false;
  bool is_unanswered_ = false;   // as the leader's last heartbeat says
  bool measures_gap_ = false;    // only the leader and the way from it have caused this silence
  DurationMs tolerance_ms_ = 0;  // a tick that is no later than this shows no pause

  // The longest gaps in the current window of time, and in the one before it.
  DurationMs gap_ms_ = 0;
  DurationMs previous_gap_ms_ = 0;
  Instant window_end_;

  Leader accused_;  // it was suspected for its silence, and has not been heard since
  Instant accused_heard_at_;
  bool has_ignored_return_ = false;
  DurationMs patience_ms_ = 0;
  Instant patient_until_;
};

}  // namespace keel::raft
