// Chooses the scheduling policy of this process's threads.
//
// The threads of a member pass each other work in small pieces. With the default policy, a thread
// that wakes up interrupts the one that woke it, often in the middle of a batch. Under high load
// this causes more context switches, colder caches and smaller batches. With SCHED_BATCH, each
// thread finishes its work first. But then a thread that wakes up must wait for other running
// threads and programs, for a few milliseconds each. Under low load on a busy machine, that would
// be most of the latency of a call.
//
// So SCHED_BATCH is used only under high load. If the process was started with another policy, it
// stays. Only performance depends on this.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "base/executor.h"
#include "base/status.h"

namespace keel::server {

// Sets the policy of all current threads; new threads inherit it.
[[nodiscard]] Status ScheduleInBatches(bool batches);
// Returns whether the process still has the default policy.
[[nodiscard]] bool HasDefaultScheduling();

// Belongs to one executor. The executor and the objects that `work_done` reads must outlive it, or
// the executor must have ended.
class Scheduling {
 public:
  struct Options {
    Executor* executor = nullptr;
    // Returns how much work this member has done so far; it never decreases.
    std::function<uint64_t()> work_done;
    std::function<void(bool batches)> set;
    uint64_t poll_every_us = 100'000;
    // If more than `high_load` work is done between two polls, SCHED_BATCH is turned on. After
    // `calm_polls` consecutive polls with less than half of that, it is turned off.
    uint64_t high_load = 500;
    int calm_polls = 5;
  };
  explicit Scheduling(Options options) : options_(std::move(options)) {}

  void Start();

 private:
  void PollLater();
  void Poll();

  const Options options_;
  uint64_t last_work_done_ = 0;
  int calm_polls_seen_ = 0;
  bool batches_ = false;
};

// Starts a Scheduling that sets the policy of this process. Returns null if the process was started
// with another policy.
[[nodiscard]] std::unique_ptr<Scheduling> StartScheduling(Executor* executor,
                                                          std::function<uint64_t()> work_done);

}  // namespace keel::server
