#include "net/io/event_loop.h"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <boost/system/system_error.hpp>
#include <chrono>

#include "base/check.h"
#include "net/io/asio_io.h"

namespace keel::net {

namespace {

// Limits how long the executor sleeps, so that it notices a Clock that runs faster than the
// machine's.
constexpr uint64_t kLongestWaitUs = 1'000'000;

// Asio throws if the process has no file descriptors left, and most callers cannot catch.
std::unique_ptr<EventLoop::Io> CreateIo() {
  try {
    return std::make_unique<EventLoop::Io>();
  } catch (const boost::system::system_error& error) {
    KEEL_CHECK(false) << "cannot create an event loop: " << error.what();
    return nullptr;
  }
}

}  // namespace

EventLoop::EventLoop(const Clock* clock) : clock_(clock), io_(CreateIo()) {
  io_->names.emplace(this, &io_->network.emplace(this));
}

// Destroying a task may post and cancel other tasks. So the tasks are destroyed while the members
// still exist, until none is left.
EventLoop::~EventLoop() {
  io_->names.reset();
  io_->network.reset();  // its lookups post their results
  while (true) {
    io_->context.shutdown();
    std::map<Due, Task> timers;  // is destroyed after the lock is released
    const MutexLock lock(&mutex_);
    if (timers_.empty()) return;
    timers.swap(timers_);
    due_us_of_.clear();
  }
}

void EventLoop::Run() {
  io_->context.restart();
  io_->context.run();
}

void EventLoop::RunReady() {
  io_->context.restart();
  io_->context.poll();
}

void EventLoop::Stop() { io_->context.stop(); }

void EventLoop::Post(Task task) { boost::asio::post(io_->context, std::move(task)); }

bool EventLoop::IsCurrent() const { return io_->context.get_executor().running_in_this_thread(); }

TimerId EventLoop::PostAfter(uint64_t delay_us, Task task) {
  const uint64_t now_us = clock_->MonotonicUs();
  const uint64_t due_us = delay_us < kNever - now_us ? now_us + delay_us : kNever - 1;
  const MutexLock lock(&mutex_);
  const uint64_t number = ++last_timer_;
  timers_.emplace(Due(due_us, number), std::move(task));
  due_us_of_.emplace(number, due_us);
  if (due_us < armed_us_) Arm(now_us);
  return TimerId(number);
}

// Asio's timer stays as it is. Most timers are cancelled, and setting it costs a system call.
bool EventLoop::Cancel(TimerId timer) {
  Task cancelled;  // is destroyed after the lock is released
  const MutexLock lock(&mutex_);
  const auto found = due_us_of_.find(timer.value());
  if (found == due_us_of_.end()) return false;
  auto node = timers_.extract(Due(found->second, timer.value()));
  cancelled = std::move(node.mapped());
  due_us_of_.erase(found);
  return true;
}

void EventLoop::Arm(uint64_t now_us) {
  armed_us_ = timers_.empty() ? kNever : timers_.begin()->first.first;
  if (timers_.empty()) return;
  if (armed_us_ <= now_us) return Post([this] { RunTimers(); });
  const uint64_t wait_us = std::min(armed_us_ - now_us, kLongestWaitUs);
  io_->timer.expires_after(std::chrono::microseconds(static_cast<int64_t>(wait_us)));
  io_->timer.async_wait([this](const boost::system::error_code& cancelled) {
    if (!cancelled) RunTimers();
  });
}

void EventLoop::RunTimers() {
  MutexLock lock(&mutex_);
  armed_us_ = 0;  // so that the tasks below do not call Arm
  // Timers that are set during this round wait for the next one, so that timers without delay
  // cannot starve I/O.
  const Due last(clock_->MonotonicUs(), last_timer_);
  while (!timers_.empty() && timers_.begin()->first <= last) {
    auto node = timers_.extract(timers_.begin());
    due_us_of_.erase(node.key().second);
    lock.Unlock();
    node.mapped()();
    lock.Lock();
  }
  Arm(clock_->MonotonicUs());
}

}  // namespace keel::net
