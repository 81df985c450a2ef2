// The interface to threads and timers. Each role (I/O, node, WAL, apply) is an Executor, and roles
// communicate by posting tasks to one another.
//
// Contract. Tasks of one executor never run at the same time, so data that only they touch needs no
// lock. Posted tasks run in the order of posting, later and never inside Post; Post and PostAfter
// may be called from any thread and never block. A timer's task runs no earlier than its delay by
// the clock that the executor was built with, and timers due at the same instant run in the order
// in which they were set. Only the executor's own tasks may call Cancel; when it returns true, the
// task will not run. An executor that is destroyed also destroys its remaining tasks, on its own
// thread or after that thread has ended. It outlives everything that borrows it.
//
// Simulation runs every role of every node on one real thread, with an executor that picks the next
// task from a seed. Code that relies only on this contract behaves the same there.
#pragma once

#include <cstdint>
#include <utility>

#include "base/ids.h"
#include "base/once_callback.h"

namespace keel {

// A piece of work that one role posts to another.
using Task = OnceCallback<>;
using TimerId = StrongId<struct TimerIdTag>;

class Executor {
 public:
  Executor() = default;
  Executor(const Executor&) = delete;
  Executor& operator=(const Executor&) = delete;
  virtual ~Executor() = default;

  virtual void Post(Task task) = 0;

  // Never returns the none id.
  virtual TimerId PostAfter(uint64_t delay_us, Task task) = 0;

  // Returns false when the task has run, is running, or was already cancelled, and for the none id.
  virtual bool Cancel(TimerId timer) = 0;

  // Returns whether the caller is a task of this executor; debug checks use it to hold a class to
  // its role.
  [[nodiscard]] virtual bool IsCurrent() const = 0;
};

}  // namespace keel
