// Runs the background work of an engine: LevelDB's compactions and the syncs of its log.
//
// ThreadedJobs runs each job at once on its own thread, and finishes all jobs before it is
// destroyed. DeferredJobs keeps the jobs until RunAll, which runs them on the caller's thread. The
// engine calls RunAll between writes, so that a simulation is deterministic. Any thread may call
// Add, even while it holds a lock.
#pragma once

#include <deque>
#include <thread>

#include "base/executor.h"
#include "base/mutex.h"
#include "base/once_callback.h"

namespace keel::kv {

class BackgroundJobs {
 public:
  BackgroundJobs() = default;
  BackgroundJobs(const BackgroundJobs&) = delete;
  BackgroundJobs& operator=(const BackgroundJobs&) = delete;
  virtual ~BackgroundJobs() = default;

  virtual void Add(Task job) = 0;
  // Runs all deferred jobs and the jobs that they add. It does nothing if a thread runs the jobs.
  virtual void RunAll() = 0;
};

class ThreadedJobs final : public BackgroundJobs {
 public:
  // Tools such as top show the thread's name, which has at most 15 bytes.
  explicit ThreadedJobs(const char* name);
  ~ThreadedJobs() override;

  void Add(Task job) override;
  void RunAll() override {}

 private:
  void Loop();

  Mutex mutex_;
  ConditionVariable wake_;
  std::deque<Task> jobs_ KEEL_GUARDED_BY(mutex_);
  bool stopping_ KEEL_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

class DeferredJobs final : public BackgroundJobs {
 public:
  void Add(Task job) override;
  void RunAll() override;

 private:
  Mutex mutex_;
  std::deque<Task> jobs_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::kv
