#include "net/transport/turn_queue.h"

#include <utility>

namespace keel::net {

uint64_t TurnQueue::TurnUs() const {
  constexpr size_t kFewTurns = 16;
  return pause_us_ == 0 && turns_.size() <= kFewTurns ? 10 * kTurnUs : kTurnUs;
}

void TurnQueue::Add(Task turn) {
  turns_.push_back(std::move(turn));
  if (turns_.size() == 1) Post();
}

void TurnQueue::Post() {
  Task run = alive_.Guard([this] { Run(); });
  if (pause_us_ == 0) return executor_->Post(std::move(run));
  executor_->PostAfter(pause_us_, std::move(run));
}

void TurnQueue::Run() {
  const uint64_t until_us = clock_->MonotonicUs() + 2 * TurnUs();
  // A turn stays in the queue while it runs, so that Add does not post a second run.
  do {
    std::move(turns_.front())();
    turns_.pop_front();
  } while (!turns_.empty() && clock_->MonotonicUs() < until_us);
  if (!turns_.empty()) Post();
}

}  // namespace keel::net
