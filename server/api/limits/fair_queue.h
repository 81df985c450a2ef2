// Shares time between users: the next task is that of the waiting user who has used the least.
//
// This is start-time fair queuing (Goyal, Vin and Cheng, 1996). A task is never interrupted, and
// its user pays for it afterwards. Idle users save up no time. The callers limit how many tasks can
// wait, usually through the admission queue.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/executor.h"
#include "base/mutex.h"

namespace keel::server_api {

// Decides the order of the tasks. Only one thread at a time may use it.
class FairQueue {
 public:
  // Beyond this many users without a waiting task, the queue forgets what they have used.
  static constexpr size_t kIdleUsersMax = 1'024;
  struct Next {
    std::string user;
    Task task;
  };

  void Push(const std::string& user, Task task);
  // Requires !empty(). The tasks of one user keep their order.
  [[nodiscard]] Next Pop();
  void Charge(const std::string& user, uint64_t used_us);
  [[nodiscard]] bool empty() const { return waiting_.empty(); }
  [[nodiscard]] size_t known_users() const { return users_.size(); }

 private:
  struct User {
    uint64_t used_us = 0;
    uint64_t arrival = 0;  // orders the users who have used the same time
    std::list<Task> tasks = {};
  };
  using Users = std::map<std::string, User>;

  [[nodiscard]] Users::iterator FindOrAdd(const std::string& user);
  void Enqueue(Users::iterator user);

  Users users_;
  // The users who have tasks, by used_us and arrival.
  std::map<std::pair<uint64_t, uint64_t>, Users::iterator> waiting_;
  // A user who begins to wait counts as having used at least this much.
  uint64_t virtual_time_us_ = 0;
  uint64_t arrivals_ = 0;
};

// Keeps a FairQueue for each worker thread. A task costs the time for which it occupies its thread,
// so waiting for the disk counts too. Any thread may use it.
class FairWorkers : public std::enable_shared_from_this<FairWorkers> {
 public:
  explicit FairWorkers(const Clock* clock) : clock_(clock) {}

  // Returns the first of the workers that have the fewest tasks.
  [[nodiscard]] Executor* Choose(std::span<Executor* const> workers);
  void Post(Executor* worker, const std::string& user, Task task);
  // Drops the waiting tasks at shutdown, because they may own this object. Later tasks go straight
  // to their workers.
  void Close();

 private:
  void RunNext(Executor* worker);

  const Clock* const clock_;
  Mutex mutex_;
  std::map<Executor*, FairQueue> queues_ KEEL_GUARDED_BY(mutex_);
  std::map<Executor*, size_t> tasks_ KEEL_GUARDED_BY(mutex_);  // waiting or running
  bool is_closed_ KEEL_GUARDED_BY(mutex_) = false;
};

// A turn that one user at a time holds, for work of several steps. Any thread may use it.
class FairTurn {
 public:
  // Returns true if the turn was free. Otherwise a later Leave passes it on by calling `on_turn`.
  [[nodiscard]] bool TakeOrWait(const std::string& user, Task on_turn);
  void Leave(const std::string& user, uint64_t used_us);
  // Drops all waiting tasks, at shutdown.
  void Clear();

 private:
  mutable Mutex mutex_;
  FairQueue queue_ KEEL_GUARDED_BY(mutex_);
  bool is_taken_ KEEL_GUARDED_BY(mutex_) = false;
};

}  // namespace keel::server_api
