#include "net/event_loop.h"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <chrono>
#include <iterator>
#include <limits>

#include "base/check.h"
#include "net/asio_io.h"
#include "net/loop_group.h"

namespace keel::net {

namespace {

constexpr uint64_t kNever = std::numeric_limits<uint64_t>::max();
// Limits how long the executor sleeps, so that it notices a Clock that runs faster than the
// machine's.
constexpr uint64_t kLongestWaitUs = 1'000'000;
// A longer yield shows that the processors are busy. A sleeping thread is then woken sooner than a
// polling one gets its turn, so the loop stops polling for a while.
constexpr uint64_t kYieldUsMax = 1'000;
constexpr uint64_t kNoPollingUs = 50'000;
// Wake-ups are coalesced while this many sockets receive data within each period.
constexpr size_t kBusySocketsMin = 64;
constexpr uint64_t kBusyPeriodUs = 8'000;
constexpr auto kCoalescingSleep = std::chrono::microseconds(100);

}  // namespace

EventLoop::EventLoop(const Clock* clock, Loop loop) : clock_(clock), io_(std::make_unique<Io>()) {
  io_->names.emplace(this, &io_->network.emplace(this));
  if (loop == Loop::kOwn) return;
  io_->asio.emplace(io_->sockets);
  AwaitSocketsInAsio();
  PostTurnToAsio();
}

// Destroying a task may post and cancel other tasks. So the loop moves all tasks out of the members
// before it destroys them, and repeats until none is left.
EventLoop::~EventLoop() {
  io_->names.reset();
  io_->network.reset();  // its lookups post their results
  while (true) {
    std::vector<Task> tasks;
    std::map<Due, Task> timers;
    const std::lock_guard lock(mutex_);
    tasks.swap(posted_);
    timers.swap(timers_);
    due_us_of_.clear();
    if (tasks.empty() && timers.empty()) return;
  }
}

void EventLoop::Run() { RunLoop(/*may_block=*/true); }

void EventLoop::RunReady() { RunLoop(/*may_block=*/false); }

void EventLoop::Stop() {
  is_stopped_ = true;
  io_->asio.has_value() ? io_->asio->context.stop() : io_->sockets.Wake();
}

Status EventLoop::UseIoUring(size_t direct_sends) {
  KEEL_CHECK(!io_->asio.has_value())
      << "io_uring needs Loop::kOwn: Asio's loop does not submit the batch";
  return io_->sends.Open(direct_sends);
}

void EventLoop::RunLoop(bool may_block) {
  is_stopped_ = false;
  const std::thread::id before = thread_.exchange(std::this_thread::get_id());
  FreeLists* const lists_before = FreeLists::Use(&free_lists_);
  if (io_->asio.has_value()) {
    io_->asio->context.restart();
    may_block ? io_->asio->context.run() : io_->asio->context.poll();
  } else {
    RunOwnLoop(may_block);
  }
  FreeLists::Use(lists_before);
  thread_ = before;
}

void EventLoop::RunOwnLoop(bool may_block) {
  while (!is_stopped_) {
    const bool is_idle = TakeTurn();
    if (is_stopped_ || (!is_idle && io_->sockets.empty())) continue;
    const bool waits = is_idle && may_block;
    const bool has_events = (waits && PollForAWhile()) || io_->sockets.Poll(waits);
    Resume();
    if (is_idle && !has_events && !may_block) return;
  }
}

void EventLoop::Resume() {
  {
    const std::lock_guard lock(mutex_);
    is_idle_ = false;
  }
  io_->sockets.NotifyReady();
}

bool EventLoop::MayBeIdleAfterTask() const {
  return is_in_last_task_ && busy_sockets_ == 0 && io_->sends.empty();
}

bool EventLoop::PollForAWhile() {
  while (awake_until_us_ != 0) {
    if (io_->sockets.Poll(/*may_block=*/false)) return true;
    const uint64_t yielded_us = clock_->MonotonicUs();
    std::this_thread::yield();
    const uint64_t now_us = clock_->MonotonicUs();
    if (now_us > yielded_us + kYieldUsMax) no_polling_until_us_ = now_us + kNoPollingUs;
    if (now_us >= awake_until_us_) awake_until_us_ = 0;
  }
  while (CountBusySockets() > 0) {
    if (io_->sockets.Poll(/*may_block=*/false)) return true;
    std::this_thread::sleep_for(kCoalescingSleep);
  }
  return false;
}

size_t EventLoop::CountBusySockets() {
  if (!coalesces_) return 0;
  const uint64_t now_us = clock_->MonotonicUs();
  if (now_us >= counted_us_ + kBusyPeriodUs) {
    // After a longer time, the sockets may have been busy one after the other.
    const uint64_t periods = (now_us - std::exchange(counted_us_, now_us)) / kBusyPeriodUs;
    busy_sockets_ = io_->sockets.TakeActiveCount() / periods;
    if (busy_sockets_ < kBusySocketsMin) busy_sockets_ = 0;
  }
  return busy_sockets_;
}

void EventLoop::StayAwake(uint64_t duration_us) {
  const uint64_t now_us = clock_->MonotonicUs();
  if (now_us >= no_polling_until_us_) awake_until_us_ = now_us + duration_us;
}

void EventLoop::AwaitSocketsInAsio() {
  io_->asio->set.async_wait(boost::asio::posix::stream_descriptor::wait_read,
                            [this](const boost::system::error_code& error) {
                              if (error) return;
                              io_->sockets.Poll(/*may_block=*/false);
                              io_->sockets.NotifyReady();
                              if (!io_->sockets.has_timer()) Wake(std::unique_lock(mutex_));
                              AwaitSocketsInAsio();
                            });
}

void EventLoop::PostTurnToAsio() {
  boost::asio::post(io_->asio->context, [this] {
    if (!TakeTurn()) PostTurnToAsio();
  });
}

// The woken thread often runs at once, and must not find the lock taken.
void EventLoop::Wake(std::unique_lock<std::mutex> lock) {
  if (!std::exchange(is_idle_, false)) return;
  lock.unlock();
  io_->asio.has_value() ? PostTurnToAsio() : io_->sockets.Wake();
}

void EventLoop::Post(Task task) {
  std::unique_lock lock(mutex_);
  posted_.push_back(std::move(task));
  Wake(std::move(lock));
}

void EventLoop::Defer(Task task) {
  std::unique_lock lock(mutex_);
  posted_.push_back(std::move(task));
  if (is_idle_ && !LoopGroup::TryReserve(this)) Wake(std::move(lock));
}

bool EventLoop::TakeTurn() {
  RunTimers();
  RunPosted();
  io_->sends.Submit();
  const uint64_t now_us = clock_->MonotonicUs();
  uint64_t due_us = kNever;
  {
    const std::lock_guard lock(mutex_);
    if (!timers_.empty()) due_us = timers_.begin()->first.first;
    if (!posted_.empty() || due_us <= now_us) return false;
    is_idle_ = true;
  }
  // A timer that is already set for an earlier time stays, because most timers are cancelled.
  if (due_us < (io_->sockets.has_timer() ? armed_us_ : kNever)) {
    armed_us_ = due_us;
    io_->sockets.SetTimer(std::min(due_us - now_us, kLongestWaitUs));
  }
  return true;
}

void EventLoop::RunPosted() {
  {
    const std::lock_guard lock(mutex_);
    running_.swap(posted_);
  }
  size_t next = 0;
  while (next < running_.size() && !is_stopped_) {
    is_in_last_task_ = next + 1 == running_.size();
    std::move(running_[next++])();
  }
  is_in_last_task_ = false;
  if (next < running_.size()) PutBack(std::span(running_).subspan(next));
  running_.clear();
}

void EventLoop::PutBack(std::span<Task> tasks) {
  const std::lock_guard lock(mutex_);
  posted_.insert(posted_.begin(), std::move_iterator(tasks.begin()),
                 std::move_iterator(tasks.end()));
}

TimerId EventLoop::PostAfter(uint64_t delay_us, Task task) {
  const uint64_t now_us = clock_->MonotonicUs();
  const uint64_t due_us = delay_us < kNever - now_us ? now_us + delay_us : kNever - 1;
  std::unique_lock lock(mutex_);
  const uint64_t number = ++last_timer_;
  const auto placed = timers_.emplace(Due(due_us, number), std::move(task)).first;
  due_us_of_.emplace(number, due_us);
  if (placed == timers_.begin()) Wake(std::move(lock));
  return TimerId(number);
}

bool EventLoop::Cancel(TimerId timer) {
  Task cancelled;  // is destroyed after the lock is released
  const std::lock_guard lock(mutex_);
  const auto found = due_us_of_.find(timer.value());
  if (found == due_us_of_.end()) return false;
  auto node = timers_.extract(Due(found->second, timer.value()));
  cancelled = std::move(node.mapped());
  due_us_of_.erase(found);
  return true;
}

bool EventLoop::IsCurrent() const {
  return thread_.load(std::memory_order_relaxed) == std::this_thread::get_id();
}

void EventLoop::RunTimers() {
  const uint64_t now_us = clock_->MonotonicUs();
  uint64_t newest = 0;
  while (true) {
    Task task;
    {
      const std::lock_guard lock(mutex_);
      if (newest == 0) newest = last_timer_;
      // Timers that were set during this round wait for the next one, so that timers without delay
      // cannot starve I/O.
      if (timers_.empty() || timers_.begin()->first > Due(now_us, newest)) return;
      auto node = timers_.extract(timers_.begin());
      due_us_of_.erase(node.key().second);
      task = std::move(node.mapped());
    }
    std::move(task)();
  }
}

}  // namespace keel::net
