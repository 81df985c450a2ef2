// Claims the tasks of a queue on threads of its own, and runs a function for each one.
// Queue::Work() of keel/queue.h makes it.
//
// The function gets a transaction, in which the worker then finishes the task. So the function must
// not commit it, and runs again after a conflict. If it returns an error or throws, the worker
// fails the task with the error's text. If it fails the task itself with Queue::Fail(), its writes
// commit with that. The worker extends the claim for as long as the function runs, and goes on
// after any error. The client must outlive the worker.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "keel/transaction.h"

namespace keel::client {

struct WorkOptions {
  size_t workers = 1;  // so many threads call the function at once
  // If the process dies, another one gets its tasks after this time at the latest.
  Milliseconds claim{30'000};
  // Gets each failure of a task, each lost claim and each kind of error of an outage once, on a
  // thread of the worker. It must not throw. Empty: they are written to standard error.
  std::function<void(const Status&)> on_error;
};

class QueueWorker {
 public:
  using Function = std::function<Status(const StoredTask&, Transaction&)>;

  // The timeout of `kv` limits each call to the cluster, and not the function.
  QueueWorker(Kv kv, std::string queue, Function function, WorkOptions options);
  QueueWorker(QueueWorker&& other) noexcept;
  QueueWorker& operator=(QueueWorker&& other) noexcept;
  // Calls Stop().
  ~QueueWorker();

  // Claims no further tasks, and waits until those that it has claimed have run. Any thread may
  // call it, except the worker's own and the client's I/O thread.
  void Stop();

 private:
  class Loop;

  std::unique_ptr<Loop> loop_;
};

}  // namespace keel::client
