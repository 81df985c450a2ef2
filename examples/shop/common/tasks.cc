#include "examples/shop/common/tasks.h"

#include <gflags/gflags.h>

DEFINE_int32(task_attempts, 12, "Attempts at a task before it becomes a dead letter.");

namespace shop {

namespace {

constexpr size_t kRunningTasksMax = 16;
constexpr Duration kTaskTimeout = 10s;
constexpr Duration kFirstRetryDelay = 200ms;

Async<> RunAndLog(const Queue& queue, const TaskHandler& handler,
                  const keel::ClaimedTask<Json>& task, Transaction& txn) {
  Json body = task.body;
  const RequestContext context(body.value("request_id", ""), kTaskTimeout);
  body.erase("request_id");
  const auto report = [&](const std::string& result, const std::string& details) {
    ++Metric("shop_tasks_total{queue=\"" + LabelOf(queue) + "\",result=\"" + result + "\"}");
    Log("task", {{"request_id", context.request_id},
                 {"queue", LabelOf(queue)},
                 {"attempt", task.attempts},
                 {"result", details}});
  };
  try {
    co_await handler(context, body, txn);
    report("done", "done");
  } catch (const std::exception& error) {
    report("failed", error.what());
    throw;
  }
}

}  // namespace

std::string LabelOf(const Queue& queue) { return queue.name().substr(queue.name().find('/') + 1); }

void Push(const RequestContext& context, Transaction& txn, const Queue& queue, Json task,
          keel::EnqueueOptions options, keel::References references) {
  task["request_id"] = context.request_id;
  queue.Enqueue(txn, task, options, std::move(references));
}

void CreateQueue(const Queue& queue) {
  CreateAtStart(queue, keel::QueueSettings{FLAGS_task_attempts, kFirstRetryDelay});
}

Async<> RunTasks(const Queue& queue, TaskHandler handler, Duration claim) {
  const auto run = [&](const keel::ClaimedTask<Json>& task, Transaction& txn) {
    return RunAndLog(queue, handler, task, txn);
  };
  // The work ends only with CANCELLED, which is no failure here.
  (void)co_await queue.Work(Keel(), run, {.workers = kRunningTasksMax, .claim = claim},
                            as_tuple(use_awaitable));
}

}  // namespace shop
