#include "tests/support/node/world.h"

#include <algorithm>
#include <utility>

namespace keel::node_test {

SimExecutor::SimExecutor(World* world, Pace pace) : world_(world), pace_(pace) {
  world_->executors_.push_back(this);
}

SimExecutor::~SimExecutor() {
  if (IsCurrent()) world_->current_ = nullptr;  // its own task has ended the process
  std::erase(world_->executors_, this);
  std::erase_if(world_->timers_,
                [this](const auto& timer) { return timer.second.executor == this; });
  std::exchange(queue_, {}).clear();  // destroying a task may cancel a timer
}

void SimExecutor::Post(Task task) { queue_.push_back({std::move(task)}); }

TimerId SimExecutor::PostAfter(uint64_t delay_us, Task task) {
  const uint64_t id = world_->next_timer_++;
  const World::Due due{world_->now_us_ + delay_us, id};
  world_->timers_.emplace(due, World::Timer{this, std::move(task)});
  world_->due_of_.emplace(id, due);
  return TimerId(id);
}

bool SimExecutor::Cancel(TimerId timer) {
  if (timer.IsNone()) return false;
  const auto found = world_->due_of_.find(timer.value());
  if (found == world_->due_of_.end()) {
    const auto due = std::ranges::find(queue_, timer, &Waiting::timer);
    if (due == queue_.end()) return false;
    const Task cancelled = std::move(due->task);
    queue_.erase(due);
    return true;
  }
  const bool waits = world_->timers_.erase(found->second) == 1;
  world_->due_of_.erase(found);
  return waits;
}

bool SimExecutor::IsCurrent() const { return world_->current_ == this; }

bool SimExecutor::IsReady() {
  if (queue_.empty() || stalled_) return false;
  Waiting& first = queue_.front();
  if (!first.paced) {
    first.paced = true;
    if (pace_.most_us > 0) {
      busy_until_us_ = world_->now_us_ + world_->prng_.Between(pace_.least_us, pace_.most_us);
    }
  }
  return busy_until_us_ <= world_->now_us_;
}

bool World::RunReady() {
  ready_.clear();
  for (SimExecutor* executor : executors_) {
    if (executor->IsReady()) ready_.push_back(executor);
  }
  if (ready_.empty()) return false;
  SimExecutor* chosen = ready_[prng_.Below(ready_.size())];
  Task task = std::move(chosen->queue_.front().task);
  chosen->queue_.pop_front();
  current_ = chosen;
  std::move(task)();
  if (current_ != nullptr && current_->check_) current_->check_();
  current_ = nullptr;
  return true;
}

bool World::MoveTime(uint64_t limit_us) {
  uint64_t next_us = UINT64_MAX;
  if (!timers_.empty()) next_us = timers_.begin()->first.first;
  for (const SimExecutor* executor : executors_) {
    if (executor->queue_.empty() || executor->stalled_) continue;
    next_us = std::min(next_us, executor->busy_until_us_);
  }
  if (next_us == UINT64_MAX) return false;
  now_us_ = std::max(now_us_, std::min(next_us, limit_us));
  while (!timers_.empty() && timers_.begin()->first.first <= now_us_) {
    auto timer = timers_.extract(timers_.begin());
    due_of_.erase(timer.key().second);
    timer.mapped().executor->queue_.push_back(
        {.task = std::move(timer.mapped().task), .timer = TimerId(timer.key().second)});
  }
  return true;
}

bool World::RunOne() { return RunReady() || MoveTime(UINT64_MAX); }

void World::RunFor(uint64_t duration_us) {
  RunUntil([] { return false; }, duration_us);
}

bool World::RunUntil(const std::function<bool()>& done, uint64_t timeout_us) {
  const uint64_t end_us = now_us_ + timeout_us;
  while (!done()) {
    if (RunReady()) continue;
    if (now_us_ >= end_us || !MoveTime(end_us)) {
      now_us_ = std::max(now_us_, end_us);
      return done();
    }
  }
  return true;
}

}  // namespace keel::node_test
