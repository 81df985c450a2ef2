// The Executor of real programs: an Asio io_context, which one thread runs. It serves tasks,
// sockets, and timers that follow the given Clock.
//
// Any thread may create the executor; Run binds it to the calling thread until Stop. Any thread may
// call Post, PostAfter and Stop; only the executor's own tasks may call Cancel. The destructor
// destroys tasks that never ran; call it after Run has returned, and after the loop's sockets are
// destroyed. This header does not include Asio: net/io/asio_io.h has the io_context.
//
// A task that is posted by another task runs after Asio has looked at the sockets again, so a chain
// of tasks cannot starve them.
//
// Timers use the Clock, not the system's, so a test can skew them. They share one Asio timer, which
// is set for the earliest. If it fires before the Clock reaches the due time, it is set again.
#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <memory>
#include <unordered_map>
#include <utility>

#include "base/clock.h"
#include "base/executor.h"
#include "base/mutex.h"

namespace keel::net {

class EventLoop final : public Executor {
 public:
  // `clock` must outlive the executor.
  explicit EventLoop(const Clock* clock);
  ~EventLoop() override;

  // Runs tasks until Stop is called. Run may be called again afterwards.
  void Run();
  // Runs the tasks that are ready now, then returns.
  void RunReady();
  void Stop();

  void Post(Task task) override;
  TimerId PostAfter(uint64_t delay_us, Task task) override;
  bool Cancel(TimerId timer) override;
  [[nodiscard]] bool IsCurrent() const override;

  [[nodiscard]] const Clock& clock() const { return *clock_; }

  struct Io;
  [[nodiscard]] Io& io() { return *io_; }

 private:
  static constexpr uint64_t kNever = std::numeric_limits<uint64_t>::max();
  // The due time, and a number that orders timers with equal due times.
  using Due = std::pair<uint64_t, uint64_t>;

  // Has RunTimers called when the first timer is due.
  void Arm(uint64_t now_us) KEEL_REQUIRES(mutex_);
  void RunTimers();

  const Clock* const clock_;
  const std::unique_ptr<Io> io_;
  // Also guards Asio's timer, because any thread may set a timer.
  Mutex mutex_;
  std::map<Due, Task> timers_ KEEL_GUARDED_BY(mutex_);
  std::unordered_map<uint64_t, uint64_t> due_us_of_ KEEL_GUARDED_BY(mutex_);
  uint64_t last_timer_ KEEL_GUARDED_BY(mutex_) = 0;
  // RunTimers will be called at this time, or earlier.
  uint64_t armed_us_ KEEL_GUARDED_BY(mutex_) = kNever;
};

}  // namespace keel::net
