// Runs tasks that have the same key one at a time, each on the client thread that has added it.
//
// Any client thread may use it. Its users limit how many tasks can wait.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "base/executor.h"

namespace keel::api {

class Core;

class SerialTasks {
 public:
  // Returns true if it is the caller's turn now. Otherwise `later` runs when its turn has come.
  // Each turn must end with a call of Leave.
  [[nodiscard]] bool Enter(const std::string& key, Core* core, Task later);
  // Runs `task` in its turn, now or later.
  void Run(const std::string& key, Core* core, Task task);
  void Leave(const std::string& key);
  [[nodiscard]] bool HasWaiters(const std::string& key) const;
  // Drops all waiting tasks, at shutdown.
  void Clear();

 private:
  // Takes `*later` only if it returns false.
  [[nodiscard]] bool EnterOrQueue(const std::string& key, Core* core, Task* later);

  struct Waiter {
    std::shared_ptr<Core> core;
    Task task;
  };

  mutable std::mutex mutex_;
  // Has an entry for each key whose turn is taken. Guarded by mutex_.
  std::map<std::string, std::list<Waiter>> waiters_;
};

}  // namespace keel::api
