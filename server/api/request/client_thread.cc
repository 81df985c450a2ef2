#include "server/api/request/client_thread.h"

#include <utility>

namespace keel::server_api {

namespace {

constexpr uint64_t kReplyRoomPollUs = 1'000;

}  // namespace

// `task` may hold the last reference to this object, and may have run as soon as the lock is free.
void ClientThread::Post(Task task) {
  std::shared_ptr<ClientThread> self;
  {
    const MutexLock lock(&mutex_);
    if (tasks_.empty()) self = shared_from_this();
    tasks_.push_back(std::move(task));
  }
  if (self != nullptr) executor_->Post([self] { self->RunTasks(); });
}

void ClientThread::RunTasks() {
  std::vector<Task> tasks;
  {
    const MutexLock lock(&mutex_);
    tasks.swap(tasks_);
  }
  for (Task& task : tasks) {
    if (!is_closed_) std::move(task)();
  }
}

TimerId ClientThread::PostAfter(uint64_t delay_us, Task task) {
  auto run = [self = shared_from_this(), task = std::move(task)]() mutable {
    if (!self->is_closed_) std::move(task)();
  };
  return executor_->PostAfter(delay_us, std::move(run));
}

void ClientThread::PostReply(size_t size_bytes, Task task) {
  reply_bytes_ += size_bytes;
  Post([this, size_bytes, task = std::move(task)]() mutable {
    reply_bytes_ -= size_bytes;
    std::move(task)();
  });
}

Task ClientThread::WaitForRoom(Executor* worker, Task task) {
  return [self = shared_from_this(), worker, task = std::move(task)]() mutable {
    if (self->reply_bytes_ <= self->reply_bytes_max_) return std::move(task)();
    worker->PostAfter(kReplyRoomPollUs, self->WaitForRoom(worker, std::move(task)));
  };
}

void ClientThread::Close() {
  is_closed_ = true;
  RunTasks();
}

}  // namespace keel::server_api
