// A queue of events for the main thread: signals, failures and finished steps of the start.
//
// Any thread may call Put(). Only the main thread may take events.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "base/mutex.h"
#include "base/status.h"

namespace keel::server {

struct Event {
  enum class Kind : uint8_t {
    kSignal,        // the process was asked to stop
    kFailed,        // this member cannot continue
    kBootstrapped,  // the members have agreed on their ids, or never will
  };
  Kind kind = Kind::kSignal;
  Status status;
};

class Inbox {
 public:
  void Put(Event event) {
    {
      const MutexLock lock(&mutex_);
      events_.push_back(std::move(event));
    }
    wake_.NotifyOne();
  }
  [[nodiscard]] Event Take() {
    const MutexLock lock(&mutex_);
    while (events_.empty()) wake_.Wait(&mutex_);
    return TakeFirst();
  }
  // Returns nothing if no event arrives within the timeout.
  [[nodiscard]] std::optional<Event> TakeFor(std::chrono::milliseconds timeout) {
    const MutexLock lock(&mutex_);
    const auto deadline = ConditionVariable::After(timeout);
    while (events_.empty() && wake_.WaitUntil(&mutex_, deadline)) continue;
    if (events_.empty()) return std::nullopt;
    return TakeFirst();
  }
  // Any thread may call this.
  [[nodiscard]] bool HasEvents() {
    const MutexLock lock(&mutex_);
    return !events_.empty();
  }

 private:
  Event TakeFirst() KEEL_REQUIRES(mutex_) {
    Event event = std::move(events_.front());
    events_.pop_front();
    return event;
  }

  Mutex mutex_;
  ConditionVariable wake_;
  std::deque<Event> events_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server
