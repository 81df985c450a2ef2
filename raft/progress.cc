#include "raft/progress.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"

namespace keel::raft {

void Inflight::Add(Index last, size_t bytes) {
  sent_.push_back({last, bytes});
  bytes_ += bytes;
}

void Inflight::FreeUpTo(Index match) {
  while (!sent_.empty() && sent_.front().last <= match) {
    bytes_ -= sent_.front().bytes;
    sent_.pop_front();
  }
}

void Inflight::Clear() {
  sent_.clear();
  bytes_ = 0;
}

void ReplyTimer::Start(Instant now, DurationMs first_wait_ms) {
  if (is_running_) return;
  is_running_ = true;
  wait_ms_ = first_wait_ms;
  due_ = now + wait_ms_;
}

bool ReplyTimer::IsRetryDue(Instant now, DurationMs wait_ms_max) {
  if (!is_running_ || now < due_) return false;
  wait_ms_ = std::min(2 * wait_ms_, wait_ms_max);
  due_ = now + wait_ms_;
  return true;
}

bool Flow::IsPaused(size_t inflight_messages_max, size_t inflight_bytes_max) const {
  switch (state) {
    case FlowState::kProbe:
      return probing;
    case FlowState::kReplicate:
      if (KEEL_MUTANT(kFloodsASlowPeer49)) return false;
      return inflight.messages() >= inflight_messages_max || inflight.bytes() >= inflight_bytes_max;
    case FlowState::kSnapshot:
      return true;
  }
  return true;
}

void Flow::NoteAppendSent(Index commit, size_t entries, size_t bytes) {
  commit_sent = std::max(commit_sent, commit);
  if (state == FlowState::kProbe) {
    probing = true;
  } else if (entries > 0) {
    next = next + entries;
    inflight.Add(next.Prev(), bytes);
  }
}

void Flow::NoteHeartbeatReply(Instant now) {
  if (KEEL_MUTANT(kHeartbeatResends59)) probing = false;
  if (std::exchange(connection_broke, false)) timer.Expire(now);
}

void Liveness::NoteReply(Instant now, DurationMs election_timeout_ms) {
  silent_from_ = now + election_timeout_ms;
  unanswered_since_ = Instant();
  if (steady_since_.IsNone()) steady_since_ = now;
}

void Liveness::AcknowledgeRound(Instant now, uint64_t round) {
  is_active_ = true;
  heard_at_ = now;
  round_acked_ = std::max(round_acked_, round);
}

void Liveness::NoteHeartbeatSent(Instant now, DurationMs heartbeat_ms) {
  if (IsUnanswered(now, heartbeat_ms)) ResetSteadyTime();
  if (unanswered_since_.IsNone()) unanswered_since_ = now;
}

void Liveness::NoteLeaderPause(DurationMs pause_ms) {
  if (!unanswered_since_.IsNone()) unanswered_since_ = unanswered_since_ + pause_ms;
}

void Liveness::NoteQuorumCheck() { was_active_ = std::exchange(is_active_, false); }

bool Liveness::IsUnanswered(Instant now, DurationMs heartbeat_ms) const {
  return !unanswered_since_.IsNone() && now > unanswered_since_ + heartbeat_ms * 3 / 2;
}

void Repair::NoteRestart(BootId boot, Index match) {
  boot_ = boot;
  acknowledged_before_ = std::max(acknowledged_before_, match);
  // The peer may have stopped before it had saved that it is damaged, so the leader reports it
  // again.
  lost_entries_ |= std::exchange(damage_reported_, false) && health_ != Health::kWhole;
}

void Repair::NoteReportedHealth(Health reported, bool is_new_boot) {
  if (lost_entries_) {
    // The peer reports itself as healthy until it has heard that it is damaged.
    lost_entries_ = reported == Health::kWhole;
    damage_reported_ = !lost_entries_;
    health_ = lost_entries_ ? Health::kDamaged : reported;
    return;
  }
  // Within one boot a healthy member stays healthy unless the leader has reported damage to it. A
  // reply that says otherwise is an old one.
  if (is_new_boot || health_ != Health::kWhole || damage_reported_) health_ = reported;
  if (health_ == Health::kWhole) heal_target_ = Index();
}

void Repair::NoteAcknowledgement(Index match) {
  if (match >= acknowledged_before_) acknowledged_before_ = Index();
}

bool Repair::DetectLostEntries(Index refused) {
  if (acknowledged_before_.IsNone() || refused > acknowledged_before_) return false;
  lost_entries_ = true;
  health_ = Health::kDamaged;
  return true;
}

void Repair::Begin(Index target) {
  acknowledged_before_ = Index();
  heal_target_ = target;
}

void Repair::FillHeartbeat(Index term_start, Index majority_match,
                           HeartbeatRequest* heartbeat) const {
  const bool is_covered = heal_target_ >= term_start && majority_match >= heal_target_;
  if (lost_entries_) {
    heartbeat->damaged_boot = boot_;
  } else if (health_ == Health::kDamaged && is_covered) {
    heartbeat->healed_boot = boot_;
    heartbeat->healed_from = heal_target_;
  }
}

void CatchUp::Advance(Index match, Index last, Instant now, DurationMs election_timeout_ms) {
  if (is_done || match < target) return;
  if (now > began_at + election_timeout_ms) {
    target = last;
    began_at = now;
  }
  // If no entries arrived during a slow round, the next round is already complete.
  is_done = match >= target;
}

bool Progress::IsReached(Index last) const {
  const Delivery& delivery = flow.delivery;
  if (delivery.snapshot_failed) return false;
  if (flow.state == FlowState::kSnapshot || delivery.answered) return true;
  if (status.received > delivery.received_before) return true;
  // Its acknowledgement was lost, and the appends that ask for it again do not arrive.
  if (status.is_disk_idle && match < status.received) return false;
  // A probe carries the entry `next`, if there is one.
  const bool is_probe = flow.state == FlowState::kProbe;
  return status.received >= (is_probe ? std::min(flow.next, last) : flow.next.Prev());
}

void Progress::BecomeProbe(Index next) {
  flow.state = FlowState::kProbe;
  flow.next = std::max(next, match.Next());
  flow.commit_sent = Index();
  flow.probing = false;
  flow.inflight.Clear();
  snapshot = {};
}

void Progress::BecomeReplicate() {
  flow.state = FlowState::kReplicate;
  flow.next = std::max(flow.next, match.Next());
  flow.probing = false;
}

void Progress::BecomeSnapshot(Instant now, Index needed) {
  flow.state = FlowState::kSnapshot;
  flow.probing = false;
  flow.inflight.Clear();
  flow.timer.Stop();
  snapshot = {.needed = needed, .requested_at = now};
  rebuild = {};  // this snapshot replaces the state too
}

bool Progress::Acknowledge(Index index) {
  repair.NoteAcknowledgement(index);
  flow.inflight.FreeUpTo(index);
  flow.next = std::max(flow.next, index.Next());
  if (index <= match) return false;
  match = index;
  return true;
}

bool Progress::Refuse(Index refused, Index meeting) {
  if (refused <= match && IsWhole()) return false;
  if (flow.state == FlowState::kProbe && refused != flow.next.Prev()) return false;
  BecomeProbe(std::min(refused, meeting.Next()));
  return true;
}

void Progress::NoteAnswer(Instant now, DurationMs first_wait_ms) {
  flow.delivery.answered = true;
  flow.timer.Stop();
  // The reply may belong to an earlier message than the latest one.
  const bool is_more_owed = flow.probing || flow.inflight.messages() > 0 || snapshot.offer;
  if (is_more_owed) flow.timer.Start(now, first_wait_ms);
}

void Progress::NoteStatus(const HeartbeatReply& reply, Instant now) {
  if (reply.round >= liveness.round_acked()) {
    status.state_health = reply.state_health;
    // See Raft::OnDegraded.
    if (status.is_degraded != reply.is_degraded) liveness.ResetSteadyTime();
    status.is_degraded = reply.is_degraded;
    status.is_full = reply.is_full;
  }
  if (!IsWhole()) return;
  liveness.AcknowledgeRound(now, reply.round);
  status.received = reply.received;
  status.applied = reply.applied;
  status.is_disk_idle = reply.is_disk_idle;
  status.disk_ms = reply.disk_ms;
}

// Messages in flight on the old connection may be lost. The reply timer detects this.
void Progress::NoteConnectionLost() {
  flow.connection_broke = true;
  if (flow.state == FlowState::kReplicate) BecomeProbe(match.Next());
  if (flow.state == FlowState::kProbe) flow.probing = flow.timer.is_running();
}

void Progress::NoteQuorumCheck() {
  liveness.NoteQuorumCheck();
  flow.delivery = {.received_before = status.received};
}

// Messages in flight to the earlier boot are lost. The entries that it acknowledged count again
// once this boot has acknowledged them too.
void Progress::NoteRestart(BootId boot) {
  repair.NoteRestart(boot, match);
  liveness.ResetSteadyTime();
  rebuild = {};
  status.applied = status.received = flow.delivery.received_before = Index();
  flow.delivery.answered = true;  // nothing was sent to this boot yet
  flow.timer.Stop();
  const Index next = flow.state == FlowState::kReplicate ? match.Next() : flow.next;
  match = Index();
  BecomeProbe(next);
}

// A second damage may have destroyed more than the first, so each one starts the repair again.
void Progress::BeginRepair(Index last) {
  repair.Begin(last);
  match = Index();
  catch_up.is_done = false;
  if (flow.state != FlowState::kSnapshot) BecomeProbe(flow.next);
}

}  // namespace keel::raft
