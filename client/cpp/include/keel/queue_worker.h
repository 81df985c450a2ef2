// Claims the tasks of a queue, and runs a function for each one. Queue::Work() of keel/queue.h
// starts that, on threads of its own or on an executor of Asio.
//
// The function gets a transaction, whose commit also finishes the task. So the function runs again
// after a conflict. If it returns an error or throws, the worker fails the task with the error's
// text, and logs a warning. If it fails the task itself with Queue::Fail(), its
// writes commit with that. The worker extends the claim for as long as the function runs, and goes
// on after any error. The timeout of the Kv limits each call to the cluster, and not the function.
// The worker also stops when its client is destroyed.
#pragma once

#include <cstddef>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "keel/transaction.h"

namespace keel {

struct WorkOptions {
  size_t workers = 1;  // so many tasks run at once
  // If the process dies, another one gets its tasks after this time at the latest.
  Milliseconds claim{30'000};
  // The timeout of QueueWorker::Stop() without an argument, of its destructor, and of a
  // cancellation. Without one, each call that still runs may take the whole timeout of the Kv.
  std::optional<Milliseconds> stop_timeout = {};
};

namespace internal {

struct WorkRequest {
  Kv kv;
  std::string queue;
  WorkOptions options;
};

// A claimed task. Its claim is extended until Report() is called, or this object is destroyed.
struct TaskRun {
  TaskRun(const WorkRequest& work, StoredTask claimed, Done<Status> on_end);
  // Takes the outcome of the transaction, on any thread.
  void Report(const std::exception_ptr& thrown, Status status);

  const StoredTask task;
  Transaction txn;
  Done<Status> done;
};

// Calls `run` on the I/O thread for each task. After a cancellation, `done` gets CANCELLED once the
// claimed tasks have run.
Operation StartWork(const WorkRequest& request,
                    std::function<void(const std::shared_ptr<TaskRun>&)> run, Done<Status> done);

}  // namespace internal

// Runs the tasks on threads of its own.
class [[nodiscard]] QueueWorker {
 public:
  QueueWorker(const internal::WorkRequest& request, std::function<Status(internal::TaskRun&)> run);
  QueueWorker(QueueWorker&& other) noexcept;
  QueueWorker& operator=(QueueWorker&& other) noexcept;
  // Calls Stop(), and waits for functions that still run.
  ~QueueWorker();

  // Claims no further tasks, and waits until those that it has claimed have run. Any thread may
  // call it, except the client's I/O thread. Within the worker's own function, it does not wait.
  void Stop();
  // Waits for at most `timeout`, even without a quorum. Then it gives up the remaining tasks, and
  // returns false: their transactions fail at once, and other workers get them when their claims
  // have ended. A function that has not returned yet goes on.
  bool Stop(Milliseconds timeout);

 private:
  class Threads;

  std::shared_ptr<Threads> threads_;
};

}  // namespace keel
