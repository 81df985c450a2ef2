#include "client/cpp/live/waiter.h"

#include <algorithm>
#include <string>

namespace keel {

namespace {

constexpr Milliseconds kInterruptPollInterval{20};
// A call normally ends at its own timeout, with a better message than ours. But it outlasts its
// timeout while the client waits for a first member.
constexpr Milliseconds kCallTimeoutMargin{100};

}  // namespace

void Waiter::Wake() {
  const MutexLock lock(&shared_->mutex);
  shared_->is_woken = true;
  shared_->changed.NotifyAll();
}

void Waiter::Stop() {
  const MutexLock lock(&shared_->mutex);
  shared_->is_stopped = true;
  shared_->changed.NotifyAll();
}

bool Waiter::is_stopped() const {
  const MutexLock lock(&shared_->mutex);
  return shared_->is_stopped;
}

bool Waiter::WaitUntil(Clock::time_point deadline) {
  Shared& shared = *shared_;
  const MutexLock lock(&shared.mutex);
  while (!shared.is_woken && !shared.is_stopped) {
    if (!shared.changed.WaitUntil(&shared.mutex, deadline)) break;
  }
  return std::exchange(shared.is_woken, false);
}

void Waiter::Pause(Milliseconds duration) {
  Shared& shared = *shared_;
  const auto deadline = Clock::now() + duration;
  const MutexLock lock(&shared.mutex);
  while (!shared.is_stopped && shared.changed.WaitUntil(&shared.mutex, deadline)) continue;
}

Status Waiter::Await(const std::function<bool()>& is_done, Milliseconds timeout) {
  constexpr Milliseconds kLongest = std::chrono::years(10);
  const Milliseconds limit = timeout.count() == 0 ? kLongest : std::min(timeout, kLongest);
  const auto deadline = Clock::now() + limit + kCallTimeoutMargin;
  Shared& shared = *shared_;
  const MutexLock lock(&shared.mutex);
  while (!is_done()) {
    if (shared.is_stopped || (is_interrupted_ && is_interrupted_()))
      return Cancelled("interrupted");
    const auto now = Clock::now();
    if (now >= deadline) {
      return DeadlineExceeded("no answer within " + std::to_string(timeout.count()) + " ms");
    }
    shared.changed.WaitUntil(&shared.mutex,
                             is_interrupted_ ? now + kInterruptPollInterval : deadline);
  }
  return {};
}

}  // namespace keel
