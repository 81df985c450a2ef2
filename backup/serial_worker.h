// Runs jobs in order on its own thread.
//
// At most `waiting_max` jobs wait in the queue; at the limit Add blocks. After the first failure,
// the remaining jobs are dropped, and every later Add and Wait returns that failure. One thread at
// a time adds jobs. The destructor waits until all queued jobs are done.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>

#include "base/status.h"

namespace keel::backup {

class SerialWorker {
 public:
  using Job = std::function<Status()>;

  explicit SerialWorker(size_t waiting_max);
  ~SerialWorker();
  SerialWorker(const SerialWorker&) = delete;
  SerialWorker& operator=(const SerialWorker&) = delete;

  Status Add(Job job);
  // Waits until all jobs are done.
  Status Wait();

 private:
  void Run();

  const size_t waiting_max_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Job> waiting_;  // guarded by mutex_
  bool busy_ = false;        // guarded by mutex_
  bool closing_ = false;     // guarded by mutex_
  Status failure_;           // guarded by mutex_
  std::thread thread_;
};

}  // namespace keel::backup
