// Runs jobs in order on its own thread.
//
// At most `waiting_max` jobs wait in the queue; at the limit Add blocks. After the first failure,
// the remaining jobs are dropped, and every later Add and Wait returns that failure. One thread at
// a time adds jobs. The destructor waits until all queued jobs are done.
#pragma once

#include <deque>
#include <functional>
#include <thread>

#include "base/mutex.h"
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
  Mutex mutex_;
  ConditionVariable changed_;
  std::deque<Job> waiting_ KEEL_GUARDED_BY(mutex_);
  bool busy_ KEEL_GUARDED_BY(mutex_) = false;
  bool closing_ KEEL_GUARDED_BY(mutex_) = false;
  Status failure_ KEEL_GUARDED_BY(mutex_);
  std::thread thread_;
};

}  // namespace keel::backup
