// Runs tasks that have the same key one at a time, each on the client thread that has added it.
// Tasks that take only a share of the turn run together, as long as their shares fit.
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
  static constexpr uint64_t kWholeTurn = uint64_t{24} << 20;

  // Runs `task` in its turn: now, or later on `thread`. Each turn must end with a call of Leave.
  void Run(const std::string& key, ClientThread* thread, Task task, uint64_t share = kWholeTurn);
  void Leave(const std::string& key, uint64_t share = kWholeTurn);
  // Drops all waiting tasks, at shutdown.
  void Clear();

 private:
  struct Waiter {
    std::shared_ptr<ClientThread> thread;
    Task task;
    uint64_t share = 0;
  };
  struct Turn {
    uint64_t taken = 0;
    std::list<Waiter> waiters;
  };

  Mutex mutex_;
  // Has an entry for each key whose turn is taken.
  std::map<std::string, Turn> turns_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server_api
