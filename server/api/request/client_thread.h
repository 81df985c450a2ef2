// The executor of a client thread, as the client API uses it: the way back from the node role, the
// pool and other threads.
//
// Work on those threads may end after the services. So it holds a reference to this object, which
// drops all tasks and timers once it is closed. The services close it before they destroy any of
// their parts, so a task for this executor may use a plain pointer to a part.
//
// Any thread may post. Tasks that are posted before the client thread runs share one wake-up.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "base/executor.h"
#include "base/mutex.h"

namespace keel::server_api {

class ClientThread final : public Executor, public std::enable_shared_from_this<ClientThread> {
 public:
  // WaitForRoom waits while the replies that this thread has not taken exceed `reply_bytes_max`.
  ClientThread(Executor* executor, size_t reply_bytes_max)
      : executor_(executor), reply_bytes_max_(reply_bytes_max) {}

  void Post(Task task) override;
  TimerId PostAfter(uint64_t delay_us, Task task) override;
  bool Cancel(TimerId timer) override { return executor_->Cancel(timer); }
  [[nodiscard]] bool IsCurrent() const override { return executor_->IsCurrent(); }

  // Posts a task that holds a reply of this size.
  void PostReply(size_t size_bytes, Task task);
  // Wraps a task for `worker` that makes replies, so that it runs only when there is room for them.
  [[nodiscard]] Task WaitForRoom(Executor* worker, Task task);

  // Destroys the waiting tasks, and drops later ones. No task of the executor may run meanwhile.
  void Close();

 private:
  void RunTasks();

  Executor* const executor_;
  const size_t reply_bytes_max_;
  std::atomic<size_t> reply_bytes_ = 0;
  bool is_closed_ = false;
  Mutex mutex_;
  std::vector<Task> tasks_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server_api
