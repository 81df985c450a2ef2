#include "server/backup/serial_worker.h"

#include <utility>

namespace keel::backup {

SerialWorker::SerialWorker(size_t waiting_max)
    : waiting_max_(waiting_max), thread_([this] { Run(); }) {}

SerialWorker::~SerialWorker() {
  {
    const MutexLock lock(&mutex_);
    closing_ = true;
  }
  changed_.NotifyAll();
  thread_.join();
}

Status SerialWorker::Add(Job job) {
  {
    const MutexLock lock(&mutex_);
    while (waiting_.size() >= waiting_max_ && failure_.ok()) changed_.Wait(&mutex_);
    KEEL_RETURN_IF_ERROR(failure_);
    waiting_.push_back(std::move(job));
  }
  changed_.NotifyAll();
  return {};
}

Status SerialWorker::Wait() {
  const MutexLock lock(&mutex_);
  while (!waiting_.empty() || busy_) changed_.Wait(&mutex_);
  return failure_;
}

void SerialWorker::Run() {
  MutexLock lock(&mutex_);
  while (true) {
    while (waiting_.empty() && !closing_) changed_.Wait(&mutex_);
    if (waiting_.empty()) return;
    const Job job = std::move(waiting_.front());
    waiting_.pop_front();
    busy_ = true;
    lock.Unlock();
    changed_.NotifyAll();
    const Status done = job();
    lock.Lock();
    busy_ = false;
    if (failure_.ok() && !done.ok()) failure_ = done;
    if (!failure_.ok()) waiting_.clear();
    changed_.NotifyAll();
  }
}

}  // namespace keel::backup
