// Lets one thread wait for calls, for events and for time, in a way that other threads can end.
//
// Any thread may call Wake and Stop; only the owning thread waits. A call may end after the Waiter
// was destroyed.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "base/mutex.h"
#include "keel/kv.h"

namespace keel {

class Waiter {
 public:
  using Clock = std::chrono::steady_clock;

  // While it waits for a call, the owning thread polls `is_interrupted`, if that is given.
  explicit Waiter(std::function<bool()> is_interrupted = nullptr)
      : is_interrupted_(std::move(is_interrupted)) {}

  void Wake();
  // Ends the present wait and all later ones.
  void Stop();
  [[nodiscard]] bool is_stopped() const;

  // Returns true if Wake was called since this last returned true.
  bool WaitUntil(Clock::time_point deadline);
  // Only Stop ends a pause early.
  void Pause(Milliseconds duration);

  // Runs an operation of a view, such as Kv::StartGet. Returns CANCELLED if the wait is ended.
  template <class Answer, class Operations, class Request>
  Result<Answer> Call(const Operations& operations,
                      Operation (Operations::*start)(Request, Done<Result<Answer>>) const,
                      Request request, Milliseconds timeout) {
    const auto answer = std::make_shared<std::optional<Result<Answer>>>();
    const Operation operation =
        (operations.*start)(std::move(request), [shared = shared_, answer](Result<Answer> result) {
          const MutexLock lock(&shared->mutex);
          answer->emplace(std::move(result));
          shared->changed.NotifyAll();
        });
    const Status status = Await([&] { return answer->has_value(); }, timeout);
    if (status.ok()) return std::move(**answer);
    operation.Cancel();
    return status;
  }

 private:
  struct Shared {
    Mutex mutex;
    ConditionVariable changed;
    bool is_woken KEEL_GUARDED_BY(mutex) = false;
    bool is_stopped KEEL_GUARDED_BY(mutex) = false;
  };

  // Calls `is_done` with the mutex held. A timeout of 0 means none.
  [[nodiscard]] Status Await(const std::function<bool()>& is_done, Milliseconds timeout);

  const std::function<bool()> is_interrupted_;
  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

}  // namespace keel
