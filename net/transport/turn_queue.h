// Shares an executor's thread between connections whose work takes long.
//
// Such a connection waits here before it works. The queue runs for the time of two turns, then
// lets the executor serve everything else, and continues. So a thousand busy connections delay the
// short requests of others by one or two turns, not by a thousand.
//
// The queue lives on its executor. Its owner destroys it after all connections that use it.
#pragma once

#include <deque>

#include "base/clock.h"
#include "base/executor.h"
#include "net/lifetime_token.h"

namespace keel::net {

class TurnQueue {
 public:
  static constexpr uint64_t kTurnUs = 100;

  // The queue waits for `pause_us` before each run, which limits its share of the thread.
  TurnQueue(Executor* executor, const Clock* clock, uint64_t pause_us = 0)
      : executor_(executor), clock_(clock), pause_us_(pause_us) {}

  // Runs `turn` later, after the turns that were added before.
  void Add(Task turn);
  // Returns how long a turn may take now. A few busy connections get longer turns, because larger
  // batches of requests cost less.
  [[nodiscard]] uint64_t TurnUs() const;

 private:
  void Post();
  void Run();

  Executor* const executor_;
  const Clock* const clock_;
  const uint64_t pause_us_;
  std::deque<Task> turns_;
  LifetimeToken alive_;
};

}  // namespace keel::net
