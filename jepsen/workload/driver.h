// Runs workloads at a fixed rate, no matter how fast the servers reply (an open loop). If all
// clients of a workload are waiting when a step is due, the driver skips and counts the step.
//
// The driver works on the executor of the network. Call its methods on the main thread.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "jepsen/cluster/adaptive_timeout.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {

class Driver {
 public:
  struct Load {
    std::string name;
    std::unique_ptr<Workload> workload;
    unsigned weight = 1;
  };
  // `sleep` waits for the given time and returns false if the run must stop. The waiting method
  // then returns Cancelled.
  using Sleep = std::function<bool(std::chrono::milliseconds)>;
  Driver(Network* network, std::vector<Load> loads, uint64_t steps_per_second, Sleep sleep);

  // Prepares the workloads one after the other and then starts them. It repeats a failed
  // preparation until the timeout expires.
  Status Start(AdaptiveTimeout timeout);
  // Starts no new steps and waits until the current ones have ended, or until the timeout expires.
  Status Stop(AdaptiveTimeout timeout);
  // Runs the last steps of all slots. Each slot takes its steps one after the other.
  Status ReadAll(AdaptiveTimeout timeout);

  [[nodiscard]] const std::vector<Load>& loads() const { return loads_; }

  // Read these two only after the executor has stopped.
  struct Steps {
    size_t taken = 0;
    size_t skipped_waiting = 0;  // all clients of the workload were waiting for replies
    size_t skipped_late = 0;     // this process was behind its schedule
  };
  [[nodiscard]] const Steps& steps() const { return steps_; }
  // Returns when Stop was called, as a time of the histories.
  [[nodiscard]] std::optional<int64_t> stopped_ns() const { return stopped_ns_; }

 private:
  struct Running {
    Load* load = nullptr;
    std::vector<size_t> free;  // slots that can take the next step
    uint64_t period_us = 0;
    uint64_t next_us = 0;
  };

  void Tick();
  void Take(Running* running);
  void LastSteps(Running* running, size_t slot);
  Status AwaitIdle(AdaptiveTimeout timeout);

  Network* const network_;
  const Sleep sleep_;
  std::vector<Load> loads_;
  std::vector<Running> running_;
  bool is_on_ = false;
  std::atomic<size_t> under_way_ = 0;
  Steps steps_;
  std::optional<int64_t> stopped_ns_;
};

}  // namespace keel::jepsen
