// Simulated time and executors: every task of every node runs on one real thread, in an order that
// the seed decides.
//
// Time advances only when no task can run. An executor can simulate a slow disk: a task then starts
// after a delay, and later tasks wait for it. A destroyed executor destroys its waiting tasks, as
// the death of a process does. A test owns the World, which must outlive its executors. One thread.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/prng.h"

namespace keel::node_test {

class World;

class SimExecutor final : public Executor {
 public:
  // The delay before each task.
  struct Pace {
    uint64_t least_us = 0;
    uint64_t most_us = 0;
  };
  SimExecutor(World* world, Pace pace);
  ~SimExecutor() override;

  void Post(Task task) override;
  TimerId PostAfter(uint64_t delay_us, Task task) override;
  bool Cancel(TimerId timer) override;
  [[nodiscard]] bool IsCurrent() const override;

  // While stalled, the executor runs no tasks, like a stalled disk or a paused process.
  void SetStalled(bool stalled) { stalled_ = stalled; }
  // Applies to all later tasks.
  void SetPace(Pace pace) { pace_ = pace; }
  // `check` runs on this executor after each task, and takes no simulated time.
  void SetCheck(std::function<void()> check) { check_ = std::move(check); }

 private:
  friend class World;
  struct Waiting {
    Task task;
    bool paced = false;
    TimerId timer = {};  // set if the task is a timer that is due
  };
  // Returns whether the first task may run now.
  [[nodiscard]] bool IsReady();

  World* const world_;
  Pace pace_;
  std::deque<Waiting> queue_;
  std::function<void()> check_;
  uint64_t busy_until_us_ = 0;
  bool stalled_ = false;
};

class World {
 public:
  explicit World(uint64_t seed) : prng_(seed) {}

  [[nodiscard]] uint64_t now_us() const { return now_us_; }
  [[nodiscard]] Prng& prng() { return prng_; }

  // Runs one task, or advances time to the next event. Returns false if nothing is left to happen.
  bool RunOne();
  void RunFor(uint64_t duration_us);
  // Runs until `done` returns true, and returns false if that takes longer than `timeout_us`.
  bool RunUntil(const std::function<bool()>& done, uint64_t timeout_us);

 private:
  friend class SimExecutor;
  struct Timer {
    SimExecutor* executor = nullptr;
    Task task;
  };
  // The due time, then the order in which the timers were set.
  using Due = std::pair<uint64_t, uint64_t>;

  [[nodiscard]] bool MoveTime(uint64_t limit_us);
  bool RunReady();

  Prng prng_;
  uint64_t now_us_ = 1'000'000;
  uint64_t next_timer_ = 1;
  std::vector<SimExecutor*> executors_;
  std::vector<SimExecutor*> ready_;  // kept to reuse its memory
  SimExecutor* current_ = nullptr;
  std::map<Due, Timer> timers_;
  std::map<uint64_t, Due> due_of_;
};

// The clocks of one member: a monotonic clock that can run fast or slow, and a wall clock that can
// be wrong.
class SimClock final : public Clock {
 public:
  SimClock(const World* world, uint64_t wall_ahead_us)
      : world_(world), wall_ahead_us_(wall_ahead_us), since_us_(world->now_us()) {}
  [[nodiscard]] uint64_t MonotonicUs() const override {
    const uint64_t passed_us = world_->now_us() - since_us_;
    return shown_us_ + passed_us + passed_us * fast_millionths_ / 1'000'000 -
           passed_us * slow_millionths_ / 1'000'000;
  }
  [[nodiscard]] uint64_t WallUs() const override {
    return uint64_t{1'700'000'000'000'000} + MonotonicUs() + wall_ahead_us_;
  }

  // By how many millionths the clock runs fast or slow from now on.
  struct Pace {
    uint64_t fast_millionths = 0;
    uint64_t slow_millionths = 0;
  };
  void SetPace(Pace pace) {
    shown_us_ = MonotonicUs();
    since_us_ = world_->now_us();
    fast_millionths_ = pace.fast_millionths;
    slow_millionths_ = pace.slow_millionths;
  }
  void SetWallAheadUs(uint64_t wall_ahead_us) { wall_ahead_us_ = wall_ahead_us; }

 private:
  const World* const world_;
  uint64_t wall_ahead_us_;
  uint64_t since_us_;
  uint64_t shown_us_ = since_us_;
  uint64_t fast_millionths_ = 0;
  uint64_t slow_millionths_ = 0;
};

}  // namespace keel::node_test
