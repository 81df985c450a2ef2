#include "raft/failure_detector.h"

#include <algorithm>
#include <utility>
#include <variant>

namespace keel::raft {

namespace {

constexpr DurationMs kGapWindowMs = 15'000;
constexpr DurationMs kPatienceLastsMs = 15 * 60'000;

}  // namespace

FailureDetector::FailureDetector(const Options& options)
    : heartbeat_ms_(options.heartbeat_ms),
      timeout_ms_min_(std::min(options.suspicion_ms_min, options.election_timeout_ms)),
      timeout_ms_max_(options.election_timeout_ms) {}

// A late tick shows a pause. The leader's messages may then wait unread, so the deadline moves.
// Only a much longer pause moves it again, or a member whose ticks are always late would never
// suspect.
bool FailureDetector::AdvanceTo(Instant now) {
  const Instant due = NextWake();
  now_ = now;
  if (due.IsNone() || now <= due + tolerance_ms_) return false;
  const DurationMs late_ms = now - due;
  tolerance_ms_ = 2 * late_ms;
  measures_gap_ = false;
  deadline_ = std::max(deadline_, now + std::clamp(late_ms, heartbeat_ms_ / 2, TimeoutMs()));
  heard_at_ = std::min(now, heard_at_ + late_ms);
  return true;
}

// The tick before the deadline reveals a pause that ends just in time for the deadline.
Instant FailureDetector::NextWake() const {
  const bool is_near = deadline_.IsNone() || now_ + heartbeat_ms_ / 2 >= deadline_;
  return is_near ? deadline_ : Instant(deadline_.value() - heartbeat_ms_ / 2);
}

bool FailureDetector::OnLeaderMessage(const Message& message) {
  const Leader sender{message.from, message.term};
  const bool is_new = std::exchange(leader_, sender) != sender;
  if (is_new) is_unanswered_ = measures_gap_ = false;
  if (const auto* heartbeat = std::get_if<HeartbeatRequest>(&message.body)) {
    is_unanswered_ = heartbeat->is_unanswered;
    if (heartbeat->patience_ms != PatienceMs()) SetPatience(heartbeat->patience_ms);
  }
  const bool has_gap = std::exchange(measures_gap_, !is_unanswered_);
  if (is_unanswered_ && !is_new) return false;
  if (has_gap) NoteGap(now_ - heard_at_);
  if (accused_ == sender) accused_ = {};
  heard_at_ = now_;
  suspects_ = false;
  tolerance_ms_ = heartbeat_ms_ / 10;
  deadline_ = now_ + TimeoutMs();
  return true;
}

// A gap beyond the largest timeout was an outage, and says nothing about the usual delays.
void FailureDetector::NoteGap(DurationMs gap_ms) {
  if (now_ >= window_end_ && PatienceMs() == 0) {
    previous_gap_ms_ = now_ < window_end_ + kGapWindowMs ? gap_ms_ : 0;
    gap_ms_ = 0;
    window_end_ = now_ + kGapWindowMs;
  }
  if (gap_ms < timeout_ms_max_) gap_ms_ = std::max(gap_ms_, gap_ms);
}

// A message of a later term shows that the old leader can both receive and send.
void FailureDetector::OnAnyMessage(const Message& message) {
  if (message.from != accused_.id || message.term <= accused_.term) return;
  accused_ = {};
  const DurationMs silence_ms = now_ - accused_heard_at_;
  if (silence_ms >= timeout_ms_max_) return;
  // The next stall may begin just before a heartbeat is due.
  DurationMs margin_ms = heartbeat_ms_;
  // A leader that returns as soon as it is replaced may have waited for that, as in a failover
  // drill. No patience would be enough for it, so only every second such return counts.
  if (silence_ms < TimeoutMs() + heartbeat_ms_) {
    has_ignored_return_ = !has_ignored_return_;
    if (has_ignored_return_) return;
    margin_ms /= 10;
  }
  SetPatience(std::max(PatienceMs(), silence_ms + margin_ms));
}

void FailureDetector::SetPatience(DurationMs patience_ms) {
  patience_ms_ = patience_ms;
  patient_until_ = now_ + kPatienceLastsMs;
}

void FailureDetector::StopWatching() {
  deadline_ = Instant();
  suspects_ = false;
}

void FailureDetector::Suspect() {
  if (IsOverdue()) {
    accused_ = leader_;
    accused_heard_at_ = heard_at_;
  }
  deadline_ = Instant();
  suspects_ = true;
}

DurationMs FailureDetector::TimeoutMs() const {
  const DurationMs wanted_ms = std::max(2 * std::max(gap_ms_, previous_gap_ms_), PatienceMs());
  return std::clamp(wanted_ms, timeout_ms_min_, timeout_ms_max_);
}

DurationMs FailureDetector::ElectionTimeoutMs() const {
  if (heard_at_.IsNone()) return timeout_ms_max_;
  return std::clamp(now_ - heard_at_, TimeoutMs(), timeout_ms_max_);
}

}  // namespace keel::raft
