// A task queue in Keel. Each task takes effect once, because the transaction that makes its changes
// also deletes it. A worker may still run a task several times, so anything that the task does
// outside that transaction must be idempotent.
//
//   queue/NAME/ready/DUE-ID   a task; the keys sort by the time at which their tasks are due
//   queue/NAME/claims/DUE-ID  the worker that runs the task; the key has that worker's lease, so
//                             the task of a dead worker is free again after a few seconds
//   queue/NAME/dead/ID        a task that has failed too often, and waits for a person
#pragma once

#include <boost/asio/steady_timer.hpp>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "examples/shop/common/service.h"

namespace shop {

struct Task {
  std::string id;
  std::string request_id;
  Json payload;
  int attempts = 0;
  std::string error;  // why the last attempt failed
};
KEEL_JSON(Task, id, request_id, payload, attempts, error)

class Queue {
 public:
  explicit Queue(const char* name) : name_(name), prefix_("queue/" + name_ + "/") {}

  // The task exists if and only if the transaction commits.
  void Push(const Context& context, Transaction& txn, Json payload, Duration delay = 0ms) const;

  // Returns the oldest tasks that have failed too often.
  Async<std::vector<client::Row<Task>>> ListDead(Transaction& txn) const;
  // Gives such a task new attempts. Does nothing if there is no such task.
  Async<> Revive(Transaction& txn, std::string id) const;

  [[nodiscard]] const std::string& name() const { return name_; }

 private:
  friend class Worker;

  void Schedule(Transaction& txn, const Task& task, Duration delay) const;

  const std::string name_;
  const std::string prefix_;
};

// The queues of the shop are named after the services that work on them.
inline const Queue kOrderQueue("order");
inline const Queue kPaymentQueue("payment");
inline const Queue kMailQueue("mail");

// Runs the tasks of a queue, several at a time, for as long as the service runs.
class Worker {
 public:
  // If the handler throws, the task is tried again later, with growing delays.
  using Handler = std::function<Async<>(const Context&, const Json& payload, Transaction&)>;

  Worker(Service* service, const Queue& queue, Handler handler);

 private:
  Async<> StartDueTasks();
  Async<> Run(client::KeyValue stored, client::LeaseId lease);
  Async<std::optional<Task>> Claim(std::string key, client::KeyValue stored, client::LeaseId lease);
  Async<> Release(std::string key, client::LeaseId lease, Task task, bool has_failed);
  void Wake();

  Service* const service_;
  const Queue& queue_;
  const Handler handler_;
  std::set<std::string> running_;
  boost::asio::steady_timer pause_{EventLoop()};
  bool was_woken_ = false;
};

}  // namespace shop
