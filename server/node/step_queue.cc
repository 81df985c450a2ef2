#include "server/node/step_queue.h"

#include <variant>

#include "base/mutant.h"

namespace keel::node {

uint64_t StepQueue::NowMs() const {
  if (KEEL_MUTANT(kWallClockTimers33)) return options_.clock->WallMs();
  return options_.clock->MonotonicMs();
}

void StepQueue::Add(raft::Event event) {
  if (is_stopped_) return;
  waiting_.push_back({raft::Instant(NowMs()), std::move(event)});
  ScheduleStep();
}

void StepQueue::AddRead(const raft::ReadId& id) {
  auto* last = waiting_.empty() ? nullptr : std::get_if<raft::ReadRequest>(&waiting_.back().event);
  if (last == nullptr) return Add(raft::ReadRequest{{id}});
  last->ids.push_back(id);
}

void StepQueue::ScheduleStep() {
  if (is_stopped_ || std::exchange(is_scheduled_, true)) return;
  options_.node->Post([this] {
    is_scheduled_ = false;
    if (!is_stopped_) options_.step();
  });
}

void StepQueue::TickAt(raft::Instant wake) {
  if (is_stopped_) return;
  // An earlier timer is good enough: its tick does nothing and sets the timer again.
  if (!tick_timer_.IsNone() && tick_at_ <= wake) return;
  if (!tick_timer_.IsNone()) options_.node->Cancel(tick_timer_);
  tick_at_ = wake;
  const uint64_t now_us = options_.clock->MonotonicUs();
  const uint64_t wake_us = wake.value() * 1000;
  tick_timer_ = options_.node->PostAfter(wake_us > now_us ? wake_us - now_us : 0, [this] {
    tick_timer_ = TimerId();
    Add(raft::Tick{});
  });
}

std::span<const raft::Input> StepQueue::Take(std::optional<raft::Propose> proposals) {
  taken_.clear();
  taken_.swap(waiting_);
  if (proposals.has_value()) taken_.push_back({raft::Instant(NowMs()), *std::move(proposals)});
  return taken_;
}

void StepQueue::Shutdown() {
  is_stopped_ = true;
  waiting_.clear();
}

}  // namespace keel::node
