#include "raft/progress.h"

#include <algorithm>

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

bool Progress::IsPaused(size_t inflight_messages_max, size_t inflight_bytes_max) const {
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

bool Progress::IsReached(Index last) const {
  if (snapshot_failed) return false;
  if (state == FlowState::kSnapshot || answered || received > received_before) return true;
  // Its acknowledgement was lost, and the appends that ask for it again do not arrive.
  if (is_disk_idle && match < received) return false;
  // A probe carries the entry `next`, if there is one.
  return received >= (state == FlowState::kProbe ? std::min(next, last) : next.Prev());
}

void Progress::StartReplyTimer(Instant now, DurationMs first_wait_ms) {
  if (awaiting) return;
  awaiting = true;
  retry_ms = first_wait_ms;
  retry_at = now + retry_ms;
}

void Progress::NoteAnswer(Instant now, DurationMs first_wait_ms) {
  awaiting = false;
  // The reply may belong to an earlier message than the latest one.
  const bool is_more_owed = probing || inflight.messages() > 0 || snapshot_offer.has_value();
  if (is_more_owed) StartReplyTimer(now, first_wait_ms);
}

bool Progress::IsRetryDue(Instant now, DurationMs wait_ms_max) {
  if (!awaiting || now < retry_at) return false;
  retry_ms = std::min(2 * retry_ms, wait_ms_max);
  retry_at = now + retry_ms;
  return true;
}

void Progress::BecomeProbe(Index next_index) {
  state = FlowState::kProbe;
  next = std::max(next_index, match.Next());
  commit_sent = Index();
  snapshot_offer.reset();
  probing = false;
  inflight.Clear();
}

void Progress::BecomeReplicate() {
  state = FlowState::kReplicate;
  next = std::max(next, match.Next());
  probing = false;
}

void Progress::BecomeSnapshot(Instant now, Index needed) {
  state = FlowState::kSnapshot;
  snapshot_needed = needed;
  rebuild = {};  // this snapshot replaces the state too
  snapshot_index = Index();
  snapshot_offer.reset();
  awaiting = false;
  snapshot_requested_at = now;
  probing = false;
  inflight.Clear();
}

bool Progress::Acknowledge(Index index) {
  inflight.FreeUpTo(index);
  next = std::max(next, index.Next());
  if (index <= match) return false;
  match = index;
  return true;
}

bool Progress::Refuse(Index refused, Index meeting) {
  if (refused <= match && health == Health::kWhole) return false;
  if (state == FlowState::kProbe && refused != next.Prev()) return false;
  BecomeProbe(std::min(refused, meeting.Next()));
  return true;
}

}  // namespace keel::raft
