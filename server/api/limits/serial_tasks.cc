#include "server/api/limits/serial_tasks.h"

#include <utility>

namespace keel::server_api {

void SerialTasks::Run(const std::string& key, ClientThread* thread, Task task, uint64_t share) {
  MutexLock lock(&mutex_);
  Turn& turn = turns_[key];
  if (!turn.waiters.empty() || turn.taken + share > kWholeTurn) {
    return turn.waiters.push_back({thread->shared_from_this(), std::move(task), share});
  }
  turn.taken += share;
  lock.Unlock();
  std::move(task)();
}

void SerialTasks::Leave(const std::string& key, uint64_t share) {
  MutexLock lock(&mutex_);
  const auto found = turns_.find(key);
  if (found == turns_.end()) return;
  auto& [taken, waiters] = found->second;
  std::list<Waiter> next;
  for (taken -= share; !waiters.empty() && taken + waiters.front().share <= kWholeTurn;) {
    taken += waiters.front().share;
    next.splice(next.end(), waiters, waiters.begin());
  }
  if (taken == 0) turns_.erase(found);
  lock.Unlock();
  for (Waiter& waiter : next) waiter.thread->Post(std::move(waiter.task));
}

void SerialTasks::Clear() {
  std::map<std::string, Turn> dropped;
  const MutexLock lock(&mutex_);
  dropped.swap(turns_);
}

}  // namespace keel::server_api
