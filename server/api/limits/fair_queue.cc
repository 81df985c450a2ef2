#include "server/api/limits/fair_queue.h"

#include <algorithm>

namespace keel::server_api {

FairQueue::Users::iterator FairQueue::FindOrAdd(const std::string& user) {
  if (const auto found = users_.find(user); found != users_.end()) return found;
  if (users_.size() >= waiting_.size() + kIdleUsersMax) {
    std::erase_if(users_, [](const auto& each) { return each.second.tasks.empty(); });
  }
  return users_.emplace(user, User{.used_us = virtual_time_us_}).first;
}

void FairQueue::Enqueue(Users::iterator user) {
  user->second.arrival = ++arrivals_;
  waiting_.emplace(std::pair(user->second.used_us, user->second.arrival), user);
}

void FairQueue::Push(const std::string& user, Task task) {
  const auto at = FindOrAdd(user);
  at->second.tasks.push_back(std::move(task));
  if (at->second.tasks.size() > 1) return;
  at->second.used_us = std::max(at->second.used_us, virtual_time_us_);
  Enqueue(at);
}

FairQueue::Next FairQueue::Pop() {
  auto& [name, user] = *waiting_.begin()->second;
  virtual_time_us_ = std::max(virtual_time_us_, user.used_us);
  Next next{name, std::move(user.tasks.front())};
  user.tasks.pop_front();
  if (user.tasks.empty()) waiting_.erase(waiting_.begin());
  return next;
}

void FairQueue::Charge(const std::string& user, uint64_t used_us) {
  const auto at = FindOrAdd(user);
  // Without this, a stream of new users would always come before one who has used some time.
  virtual_time_us_ += used_us / (waiting_.size() + 1);
  const bool is_waiting = waiting_.erase({at->second.used_us, at->second.arrival}) != 0;
  at->second.used_us += used_us;
  if (is_waiting) Enqueue(at);
}

Executor* FairWorkers::Choose(std::span<Executor* const> workers) {
  const MutexLock lock(&mutex_);
  Executor* best = workers.front();
  for (Executor* const worker : workers) {
    if (tasks_[worker] < tasks_[best]) best = worker;
  }
  return best;
}

void FairWorkers::Post(Executor* worker, const std::string& user, Task task) {
  {
    const MutexLock lock(&mutex_);
    if (!is_closed_) {
      // The worker gets one call for each task, and chooses the task only when it is free.
      queues_[worker].Push(user, std::move(task));
      ++tasks_[worker];
      task = [self = shared_from_this(), worker] { self->RunNext(worker); };
    }
  }
  worker->Post(std::move(task));
}

void FairWorkers::RunNext(Executor* worker) {
  MutexLock lock(&mutex_);
  if (is_closed_) return;
  FairQueue::Next next = queues_[worker].Pop();
  lock.Unlock();
  const uint64_t began_us = clock_->MonotonicUs();
  std::move(next.task)();
  const uint64_t used_us = clock_->MonotonicUs() - began_us;
  lock.Lock();
  queues_[worker].Charge(next.user, used_us);
  --tasks_[worker];
}

void FairWorkers::Close() {
  std::map<Executor*, FairQueue> dropped;
  const MutexLock lock(&mutex_);
  is_closed_ = true;
  dropped.swap(queues_);
}

bool FairTurn::TakeOrWait(const std::string& user, Task on_turn) {
  const MutexLock lock(&mutex_);
  queue_.Push(user, std::move(on_turn));
  if (std::exchange(is_taken_, true)) return false;
  // A free turn passes through the queue too, so that its user loses the time that it was idle.
  on_turn = queue_.Pop().task;
  return true;
}

void FairTurn::Leave(const std::string& user, uint64_t used_us) {
  MutexLock lock(&mutex_);
  queue_.Charge(user, used_us);
  is_taken_ = !queue_.empty();
  if (!is_taken_) return;
  Task on_turn = queue_.Pop().task;
  lock.Unlock();
  std::move(on_turn)();
}

void FairTurn::Clear() {
  FairQueue dropped;
  const MutexLock lock(&mutex_);
  std::swap(dropped, queue_);
}

}  // namespace keel::server_api
