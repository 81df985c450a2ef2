#include "server/node/append_pacer.h"

#include <algorithm>
#include <iterator>
#include <variant>

namespace keel::node {

namespace {

// A follower gets a point for each notice that an append follows in time, and loses some otherwise.
constexpr int kNoticePointsToHold = 4;
constexpr int kNoticePointsMax = 12;
// The appends for a spare follower wait as long as this many commits usually take.
constexpr uint64_t kJoinedCommits = 8;
// A commit is late after this many times the usual latency.
constexpr uint64_t kLateFactor = 3;

void AddToAverage(uint64_t* average, uint64_t value) { *average = (7 * *average + value) / 8; }

raft::AppendRequest& AppendIn(raft::Message* message) {
  return std::get<raft::AppendRequest>(message->body);
}

// Moves `next` into `held`. Returns false if the two cannot be one append.
bool JoinAppends(raft::Message* held, raft::Message* next) {
  raft::AppendRequest& first = AppendIn(held);
  raft::AppendRequest& second = AppendIn(next);
  if (first.is_commit_notice) {
    *held = std::move(*next);
    return true;
  }
  if (held->term != next->term || first.entries.back().index != second.prev.index) return false;
  first.commit = second.commit;
  first.entries.insert(first.entries.end(), std::move_iterator(second.entries.begin()),
                       std::move_iterator(second.entries.end()));
  return true;
}

}  // namespace

void AppendPacer::OnStep(const raft::Raft& core) {
  const Index last = core.log().last().index;
  if (!uncommitted_.empty() && uncommitted_.front().last <= core.commit()) OnCommit(core);
  if (last > (uncommitted_.empty() ? core.commit() : uncommitted_.back().last)) {
    uncommitted_.push_back({last, options_.clock->MonotonicUs()});
  }
  SendDue();
}

void AppendPacer::OnCommit(const raft::Raft& core) {
  const uint64_t now_us = options_.clock->MonotonicUs();
  const uint64_t delay_us_max = options_.pacing.spare_delay_us_max;
  // Limit the sample, so that one long stall does not raise the average too much.
  AddToAverage(&commit_latency_us_,
               std::min(now_us - uncommitted_.front().appended_us, delay_us_max));
  while (!uncommitted_.empty() && uncommitted_.front().last <= core.commit()) {
    uncommitted_.pop_front();
  }
  const uint64_t gap_us = now_us - std::exchange(committed_us_, now_us);
  AddToAverage(&commit_gap_us_, std::min(gap_us, delay_us_max));
  // Unless a delay covers several commits, it saves nothing.
  2 * commit_gap_us_ < delay_us_max ? spares_.OnCommit(core) : spares_.Restart();
}

void AppendPacer::Send(raft::Message message) {
  const auto* reply = std::get_if<raft::ReadIndexReply>(&message.body);
  if (reply != nullptr && !reply->refused) Await(message.to, reply->index);
  const auto* append = std::get_if<raft::AppendRequest>(&message.body);
  if (append == nullptr) return options_.send(std::move(message));
  const NodeId to = message.to;
  Follower& follower = followers_[to];
  // The leader asks for the follower's position.
  if (append->entries.empty() && !append->is_commit_notice) {
    SendHeld(&follower);
    return options_.send(std::move(message));
  }
  CountNoticePoints(&follower, append->is_commit_notice);
  size_t size_bytes = 0;
  for (const raft::Entry& entry : append->entries) size_bytes += raft::CostBytes(entry);
  const size_t bytes_max = options_.pacing.joined_bytes_max;
  if (follower.held_bytes > 0 && follower.held_bytes + size_bytes > bytes_max) SendHeld(&follower);
  if (!follower.held.has_value() || !JoinAppends(&*follower.held, &message)) {
    SendHeld(&follower);
    follower.held = std::move(message);
    follower.due_us = UINT64_MAX;
  }
  follower.held_bytes += size_bytes;
  follower.due_us =
      std::min(follower.due_us, options_.clock->MonotonicUs() + ChooseDelayUs(to, follower));
  SendDue();
}

void AppendPacer::CountNoticePoints(Follower* follower, bool is_notice) const {
  const uint64_t now_us = options_.clock->MonotonicUs();
  if (is_notice) {
    follower->noticed_us = follower->noticed_us.value_or(now_us);
  } else if (const std::optional<uint64_t> noticed_us = std::exchange(follower->noticed_us, {})) {
    const bool is_close = now_us < *noticed_us + options_.pacing.notice_delay_us;
    follower->notice_points = std::clamp(
        follower->notice_points + (is_close ? 1 : -kNoticePointsToHold), 0, kNoticePointsMax);
  }
}

uint64_t AppendPacer::ChooseDelayUs(NodeId id, const Follower& follower) const {
  const Pacing& pacing = options_.pacing;
  if (follower.awaited > follower.commit_sent) return 0;
  if (spares_.Contains(id) && follower.held_bytes <= pacing.joined_bytes_max) {
    return std::min(kJoinedCommits * commit_gap_us_, pacing.spare_delay_us_max);
  }
  const bool may_wait = follower.held_bytes == 0 && follower.notice_points >= kNoticePointsToHold;
  return may_wait ? pacing.notice_delay_us : 0;
}

uint64_t AppendPacer::DueUs(const Follower& follower) const {
  if (!follower.held.has_value()) return UINT64_MAX;
  if (follower.held_bytes == 0 || uncommitted_.empty()) return follower.due_us;
  return std::min(follower.due_us,
                  uncommitted_.front().appended_us + kLateFactor * commit_latency_us_);
}

void AppendPacer::Await(NodeId id, Index index) {
  spares_.OnClient(id);
  Follower& follower = followers_[id];
  follower.awaited = std::max(follower.awaited, index);
  if (follower.awaited > follower.commit_sent) SendHeld(&follower);
}

// A peer that stays down is reported again and again, but the quorum no longer depends on it.
void AppendPacer::OnPeerLost(NodeId id) {
  if (spares_.DependsOn(id)) Reset();
}

void AppendPacer::SendHeld(Follower* follower) {
  if (!follower->held.has_value()) return;
  follower->commit_sent = AppendIn(&*follower->held).commit;
  follower->held_bytes = 0;
  options_.send(*std::move(follower->held));
  follower->held.reset();
}

void AppendPacer::SendDue() {
  const uint64_t now_us = options_.clock->MonotonicUs();
  uint64_t due_us = UINT64_MAX;
  for (auto& [id, follower] : followers_) {
    if (DueUs(follower) <= now_us) SendHeld(&follower);
    due_us = std::min(due_us, DueUs(follower));
  }
  if (std::exchange(timer_due_us_, due_us) == due_us) return;
  options_.executor->Cancel(std::exchange(timer_, {}));
  if (due_us == UINT64_MAX) return;
  timer_ = options_.executor->PostAfter(due_us - now_us, [this] {
    timer_due_us_ = 0;
    SendDue();
  });
}

void AppendPacer::Reset() {
  for (auto& [id, follower] : followers_) SendHeld(&follower);
  followers_.clear();
  uncommitted_.clear();
  spares_.Restart();
  SendDue();
}

}  // namespace keel::node
