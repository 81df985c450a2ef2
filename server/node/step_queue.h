// Collects the inputs for the next step of the Raft core, and decides when that step runs.
//
// A step is posted behind all tasks that are already queued on the node role, so that their inputs
// join it. That is how the node forms batches: the busier it is, the more each step gets. The queue
// also has the timer for the core's ticks. The node owns it, and it belongs to the node role.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "raft/io.h"

namespace keel::node {

class StepQueue {
 public:
  struct Options {
    Executor* node = nullptr;
    const Clock* clock = nullptr;
    std::function<void()> step;  // must call Take()
  };
  explicit StepQueue(Options options) : options_(std::move(options)) {}

  // The clock of the core, and of all timeouts of the node.
  [[nodiscard]] uint64_t NowMs() const;

  void Add(raft::Event event);
  // Reads that follow each other share one event.
  void AddRead(const raft::ReadId& id);
  // Makes sure that a step follows, even without inputs.
  void ScheduleStep();
  // Adds a tick at `wake`, unless an earlier one is planned.
  void TickAt(raft::Instant wake);

  // Returns all inputs, followed by the node's own proposals. The result is valid until the next
  // call.
  [[nodiscard]] std::span<const raft::Input> Take(std::optional<raft::Propose> proposals);

  // Drops all inputs. No step runs any more.
  void Shutdown();

  void CheckInvariants() const;

 private:
  const Options options_;
  std::vector<raft::Input> waiting_;
  std::vector<raft::Input> taken_;
  bool is_scheduled_ = false;
  bool is_stopped_ = false;
  TimerId tick_timer_;
  raft::Instant tick_at_;
};

}  // namespace keel::node
