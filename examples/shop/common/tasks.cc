#include "examples/shop/common/tasks.h"

#include <gflags/gflags.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>

DEFINE_int32(task_attempts, 12, "Attempts at a task before it becomes a dead letter.");

namespace shop {

namespace {

constexpr size_t kRunningTasksMax = 16;
constexpr Duration kTaskTimeout = 10s;
constexpr Duration kFirstRetryDelay = 200ms;

Async<> RunAndLog(const Queue& queue, const TaskHandler& handler,
                  const client::ClaimedTask<Json>& task, Transaction& txn) {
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

void LogWorkerError(const keel::Status& error) {
  boost::asio::post(EventLoop(), [error] { Log("failed", {{"error", error.ToString()}}); });
}

}  // namespace

std::string LabelOf(const Queue& queue) { return queue.name().substr(queue.name().find('/') + 1); }

void Push(const RequestContext& context, Transaction& txn, const Queue& queue, Json task,
          const client::EnqueueOptions& options) {
  task["request_id"] = context.request_id;
  queue.Enqueue(txn, task, options);
}

client::QueueWorker StartWorker(const Queue& queue, TaskHandler handler, Duration claim) {
  CreateAtStart(queue, client::QueueSettings{FLAGS_task_attempts, kFirstRetryDelay});
  // The worker's threads only wait here.
  const auto run = [&queue, handler](const client::ClaimedTask<Json>& task, Transaction& txn) {
    co_spawn(EventLoop(), RunAndLog(queue, handler, task, txn), boost::asio::use_future).get();
  };
  return queue.Work(client::Kv(Keel()), run,
                    {.workers = kRunningTasksMax, .claim = claim, .on_error = LogWorkerError});
}

}  // namespace shop
