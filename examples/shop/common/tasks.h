// The shop's queues. Each task takes effect once, because the transaction that makes its changes
// also finishes it. A worker may still run a task several times, so anything that the task does
// outside that transaction must be idempotent.
#pragma once

#include <functional>
#include <string>

#include "examples/shop/common/connection.h"

namespace shop {

using Queue = keel::Queue<Json>;

// The queues are named after the services that work on them.
inline const Queue kOrderQueue("queue/order");
inline const Queue kPaymentQueue("queue/payment");
inline const Queue kMailQueue("queue/mail");

// Returns a name such as "order", for logs and metrics.
[[nodiscard]] std::string LabelOf(const Queue& queue);

// Enqueues the task with the id of its request. It exists if and only if the transaction commits.
void Push(const RequestContext& context, Transaction& txn, const Queue& queue, Json task,
          keel::EnqueueOptions options = {}, keel::References references = {});

// If the handler throws, the task is tried again later, with growing delays.
using TaskHandler = std::function<Async<>(const RequestContext&, const Json& task, Transaction&)>;

void CreateQueue(const Queue& queue);
// Runs the tasks, several at a time, until it is cancelled.
Async<> RunTasks(const Queue& queue, TaskHandler handler, Duration claim);

}  // namespace shop
