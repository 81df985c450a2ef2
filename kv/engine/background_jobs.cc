#include "kv/engine/background_jobs.h"

#include <pthread.h>

#include <utility>

namespace keel::kv {

ThreadedJobs::ThreadedJobs(const char* name) : thread_([this] { Loop(); }) {
  ::pthread_setname_np(thread_.native_handle(), name);
}

ThreadedJobs::~ThreadedJobs() {
  {
    const MutexLock lock(&mutex_);
    stopping_ = true;
  }
  wake_.NotifyOne();
  thread_.join();
}

void ThreadedJobs::Add(Task job) {
  {
    const MutexLock lock(&mutex_);
    jobs_.push_back(std::move(job));
  }
  wake_.NotifyOne();
}

void ThreadedJobs::Loop() {
  MutexLock lock(&mutex_);
  while (true) {
    while (!stopping_ && jobs_.empty()) wake_.Wait(&mutex_);
    if (jobs_.empty()) return;
    Task job = std::move(jobs_.front());
    jobs_.pop_front();
    lock.Unlock();
    std::move(job)();
    lock.Lock();
  }
}

void DeferredJobs::Add(Task job) {
  const MutexLock lock(&mutex_);
  jobs_.push_back(std::move(job));
}

void DeferredJobs::RunAll() {
  MutexLock lock(&mutex_);
  while (!jobs_.empty()) {
    Task job = std::move(jobs_.front());
    jobs_.pop_front();
    lock.Unlock();
    std::move(job)();
    lock.Lock();
  }
}

}  // namespace keel::kv
