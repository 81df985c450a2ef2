// An Executor and a Clock that a test controls: tasks run and time passes only when the test says
// so.
#pragma once

#include <deque>
#include <map>
#include <utility>

#include "base/clock.h"
#include "base/executor.h"

namespace keel::net {

class ManualExecutor final : public Executor, public Clock {
 public:
  void Post(Task task) override { ready_.push_back(std::move(task)); }

  TimerId PostAfter(uint64_t delay_us, Task task) override {
    const TimerId id(++last_timer_);
    timers_.emplace(std::pair(now_us_ + delay_us, id.value()), std::move(task));
    return id;
  }

  bool Cancel(TimerId timer) override {
    for (auto it = timers_.begin(); it != timers_.end(); ++it) {
      if (it->first.second != timer.value()) continue;
      timers_.erase(it);
      return true;
    }
    return false;
  }

  [[nodiscard]] bool IsCurrent() const override { return true; }
  [[nodiscard]] uint64_t MonotonicUs() const override { return now_us_; }
  [[nodiscard]] uint64_t WallUs() const override { return now_us_; }

  // Runs tasks until none is ready. Returns false if none was.
  bool Run() {
    if (ready_.empty()) return false;
    while (!ready_.empty()) {
      Task task = std::move(ready_.front());
      ready_.pop_front();
      std::move(task)();
    }
    return true;
  }

  // Runs the tasks that are ready now, but not those that they post.
  void RunBatch() {
    for (Task& task : std::exchange(ready_, {})) std::move(task)();
  }

  // Lets time pass inside a task, as if the task took that long.
  void Spend(uint64_t us) { now_us_ += us; }

  // Lets time pass, and runs the timers that become due.
  void Pass(uint64_t us) {
    const uint64_t until_us = now_us_ + us;
    Run();
    while (!timers_.empty() && timers_.begin()->first.first <= until_us) {
      now_us_ = timers_.begin()->first.first;
      auto node = timers_.extract(timers_.begin());
      std::move(node.mapped())();
      Run();
    }
    now_us_ = until_us;
  }

  [[nodiscard]] size_t timers() const { return timers_.size(); }

 private:
  std::deque<Task> ready_;
  std::map<std::pair<uint64_t, uint64_t>, Task> timers_;
  uint64_t last_timer_ = 0;
  uint64_t now_us_ = 1'000'000;
};

}  // namespace keel::net
