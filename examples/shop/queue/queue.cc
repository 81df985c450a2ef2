#include "examples/shop/queue/queue.h"

#include <gflags/gflags.h>

#include <algorithm>
#include <boost/asio/redirect_error.hpp>

DEFINE_int32(task_attempts, 12, "Attempts at a task before it goes to the dead-letter list.");

namespace shop {

namespace {

constexpr size_t kRunningTasksMax = 16;
// A worker looks at this many of the first tasks; other workers run some of them.
constexpr uint64_t kVisibleTasksMax = 256;
constexpr uint64_t kDeadTasksListedMax = 100;
constexpr Duration kTaskTimeout = 10s;
constexpr Duration kFirstRetryDelay = 200ms;
constexpr Duration kRetryDelayMax = 5min;
// Without new tasks a worker looks this often, for example for the tasks of a dead worker.
constexpr Duration kPauseMax = 1s;

}  // namespace

void Queue::Push(const Context& context, Transaction& txn, Json payload, Duration delay) const {
  Schedule(txn, {.id = NewId(), .request_id = context.request_id, .payload = std::move(payload)},
           delay);
}

void Queue::Schedule(Transaction& txn, const Task& task, Duration delay) const {
  txn.Put(prefix_ + "ready/" + SortableTime(NowMs() + delay.count()) + "-" + task.id, task,
          kForever);
}

Async<std::vector<client::Row<Task>>> Queue::ListDead(Transaction& txn) const {
  return txn.List<Task>(prefix_ + "dead/", {.limit = kDeadTasksListedMax}, kOrThrow);
}

Async<> Queue::Revive(Transaction& txn, std::string id) const {
  std::optional<Task> task = co_await txn.Get<Task>(prefix_ + "dead/" + id, kOrThrow);
  if (!task) co_return;
  task->attempts = 0;
  txn.Delete(prefix_ + "dead/" + id);
  Schedule(txn, *task, 0ms);
}

Worker::Worker(Service* service, const Queue& queue, Handler handler)
    : service_(service), queue_(queue), handler_(std::move(handler)) {
  Watch(queue_.prefix_ + "ready/", [this](const client::Event& event) {
    if (event.IsCreate()) Wake();
  });
  Repeat("queue " + queue_.name_, [this] { return StartDueTasks(); });
}

void Worker::Wake() {
  was_woken_ = true;
  pause_.cancel();
}

// Starts the tasks that are due and free. Then waits until a task is new or due.
Async<> Worker::StartDueTasks() {
  const client::LeaseId lease = service_->lease();
  if (lease.IsNone() || service_->is_stopping()) {
    co_return co_await Sleep(100ms);
  }
  was_woken_ = false;
  const std::string ready = queue_.prefix_ + "ready/";
  const std::string claims = queue_.prefix_ + "claims/";
  client::Txn look;
  look.Then(client::GetRequest{.range = {ready, ready + SortableTime(NowMs() + kPauseMax.count())},
                               .limit = kVisibleTasksMax},
            client::GetRequest{.range = client::KeyRange::Prefix(claims), .keys_only = true});
  const client::Kv kv(Keel());
  const auto seen = co_await kv.Commit(look, kOrThrow);

  // A claim of our own without a running task is left over from a failed request to Keel.
  std::set<std::string> taken = running_;
  for (const client::KeyValue& claim : seen.Get(1).kvs) {
    if (claim.lease != lease) taken.insert(claim.key.substr(claims.size()));
  }
  Duration pause = kPauseMax;
  for (const client::KeyValue& task : seen.Get(0).kvs) {
    const std::string key = task.key.substr(ready.size());
    const Duration until_due(std::stoll(key) - NowMs());
    if (until_due > 0ms) {
      pause = std::min(pause, until_due);
    } else if (!taken.contains(key) && running_.size() < kRunningTasksMax) {
      running_.insert(key);
      service_->SpawnAndFinish(Run(task, lease));
    }
  }
  if (was_woken_) co_return;
  boost::system::error_code cancelled;
  pause_.expires_after(pause);
  co_await pause_.async_wait(boost::asio::redirect_error(use_awaitable, cancelled));
}

Async<> Worker::Run(client::KeyValue stored, client::LeaseId lease) {
  const std::string key = stored.key.substr(stored.key.rfind('/') + 1);
  std::optional<Task> task;
  bool has_failed = false;
  try {
    task = co_await Claim(key, stored, lease);
    if (task) {
      co_await Release(key, lease, *task, false);
    }
  } catch (const std::exception& error) {
    has_failed = true;
    if (task) task->error = error.what();
  }
  if (task) {
    const std::string result = has_failed ? "failed" : "done";
    ++Metric("shop_tasks_total{queue=\"" + queue_.name_ + "\",result=\"" + result + "\"}");
    Log("task", {{"request_id", task->request_id},
                 {"queue", queue_.name_},
                 {"attempt", task->attempts},
                 {"result", has_failed ? task->error : result}});
  }
  try {
    if (task && has_failed) {
      co_await Release(key, lease, *task, true);
    }
  } catch (const std::exception& error) {
    Log("failed", {{"request_id", task->request_id}, {"error", error.what()}});
  }
  if (has_failed) {
    co_await Sleep(kFirstRetryDelay);
  }
  if (running_.size() == kRunningTasksMax) Wake();
  running_.erase(key);
}

// Returns nothing if another worker was faster: every claim changes the task, because it counts the
// attempt. So a task that crashes its workers ends in the dead-letter list too.
Async<std::optional<Task>> Worker::Claim(std::string key, client::KeyValue stored,
                                         client::LeaseId lease) {
  Task task = Json::parse(stored.value);
  ++task.attempts;
  client::Txn claim;
  claim.If(client::ModRevisionOf(stored.key) == stored.mod_revision);
  claim.Then(client::PutRequest{.key = stored.key, .value = Json(task).dump()},
             client::PutRequest{.key = queue_.prefix_ + "claims/" + key,
                                .value = std::to_string(lease.value()),
                                .lease = lease});
  const client::Kv kv(Keel());
  const client::TxnResult result = co_await kv.Commit(claim, kOrThrow);
  if (!result.succeeded) co_return std::nullopt;
  co_return task;
}

// Runs the task, or schedules its next attempt, and deletes it in the same transaction.
Async<> Worker::Release(std::string key, client::LeaseId lease, Task task, bool has_failed) {
  const Context context(task.request_id, kTaskTimeout);
  co_await RunTransaction(Home(context), [&](Transaction& txn) -> Async<> {
    // If our lease has expired, the task belongs to another worker now.
    const auto owner = co_await txn.Get(queue_.prefix_ + "claims/" + key, kOrThrow);
    if (owner != std::to_string(lease.value())) co_return;
    txn.Delete(queue_.prefix_ + "claims/" + key);
    txn.Delete(queue_.prefix_ + "ready/" + key);
    if (task.attempts + (has_failed ? 1 : 0) > FLAGS_task_attempts) {
      txn.Put(queue_.prefix_ + "dead/" + task.id, task);
    } else if (has_failed) {
      const Duration delay = kFirstRetryDelay * (1 << std::min(task.attempts - 1, 20));
      queue_.Schedule(txn, task, std::min(delay, kRetryDelayMax));
    } else {
      co_await handler_(context, task.payload, txn);
    }
  });
}

}  // namespace shop
