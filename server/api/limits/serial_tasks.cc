#include "server/api/limits/serial_tasks.h"

#include <utility>

namespace keel::server_api {

void SerialTasks::Run(const std::string& key, ClientThread* thread, Task task) {
  MutexLock lock(&mutex_);
  const auto [queue, is_first] = waiters_.try_emplace(key);
  if (!is_first) return queue->second.push_back({thread->shared_from_this(), std::move(task)});
  lock.Unlock();
  std::move(task)();
}

void SerialTasks::Leave(const std::string& key) {
  MutexLock lock(&mutex_);
  const auto queue = waiters_.find(key);
  if (queue == waiters_.end()) return;
  if (queue->second.empty()) return void(waiters_.erase(queue));
  Waiter next = std::move(queue->second.front());
  queue->second.pop_front();
  lock.Unlock();
  next.thread->Post(std::move(next.task));
}

void SerialTasks::Clear() {
  std::map<std::string, std::list<Waiter>> dropped;
  const MutexLock lock(&mutex_);
  dropped.swap(waiters_);
}

}  // namespace keel::server_api
