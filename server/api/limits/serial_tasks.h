// Runs tasks that have the same key one at a time, each on the client thread that has added it.
//
// Any thread may use it. Its users limit how many tasks can wait.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <string>

#include "base/executor.h"
#include "base/mutex.h"
#include "server/api/request/client_thread.h"

namespace keel::server_api {

class SerialTasks {
 public:
  // Runs `task` in its turn: now, or later on `thread`. Each turn must end with a call of Leave.
  void Run(const std::string& key, ClientThread* thread, Task task);
  void Leave(const std::string& key);
  // Drops all waiting tasks, at shutdown.
  void Clear();

 private:
  struct Waiter {
    std::shared_ptr<ClientThread> thread;
    Task task;
  };

  Mutex mutex_;
  // Has an entry for each key whose turn is taken.
  std::map<std::string, std::list<Waiter>> waiters_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server_api
