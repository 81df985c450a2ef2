// The thread of a live config, a resolver or a key that is kept alive, and the rules for its start.
//
// Any thread may call the methods. The thread itself may destroy its Worker.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <string>
#include <thread>

#include "base/mutex.h"
#include "client/cpp/host/fork.h"
#include "client/cpp/host/observe.h"
#include "client/cpp/live/waiter.h"

namespace keel {

// After this time without the cluster, a program starts from its cache, or without a registration.
inline constexpr Milliseconds kStartTimeout{3'000};
inline constexpr Milliseconds kPauseAfterFailure{250};

// Returns whether the program's settings or permissions cause the failure, so that waiting is
// futile.
[[nodiscard]] bool IsLastingFailure(const Status& status);
// Runs a callback of the program, and turns an exception into a warning that begins with `name`.
void CallSafely(const Kv& client, const std::string& name, const std::function<void()>& callback);

// A client waits for kStartTimeout only once. It remembers a wait that was in vain for ten seconds,
// or until the cluster answers.
[[nodiscard]] bool IsOutageKnown(const Kv& client);
void RememberOutage(const Kv& client);
void ForgetOutage(const Kv& client);
// The error of a start that has not waited, because the outage was known.
[[nodiscard]] Status KnownOutageError();

// Calls `read` with the time that is left, until it succeeds, fails for good, or the time is over.
[[nodiscard]] Status RetryFor(const Kv& client, Milliseconds timeout, Waiter* waiter,
                              const std::function<Status(Milliseconds)>& read);

class Worker {
 public:
  Worker() = default;
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;
  ~Worker();

  void Start(std::function<void()> run);
  // Stops the waiter, and waits for the end of the thread unless that is the caller. In a forked
  // child it does nothing.
  void Stop();
  [[nodiscard]] bool IsCurrent() const {
    return !process_.IsForked() && id_ == std::this_thread::get_id();
  }
  [[nodiscard]] Waiter& waiter() { return waiter_; }

  // Gives AwaitStart its result. Returns false, and changes nothing, if it already has one.
  bool FinishStart(const Status& status);
  // After the timeout, if there is one, the start counts as successful.
  [[nodiscard]] Status AwaitStart(std::optional<Milliseconds> timeout = std::nullopt);

 private:
  const HomeProcess process_{};
  Waiter waiter_;
  std::atomic<std::thread::id> id_;

  Mutex thread_mutex_;
  std::thread thread_ KEEL_GUARDED_BY(thread_mutex_);

  Mutex start_mutex_;
  ConditionVariable started_;
  std::optional<Status> start_ KEEL_GUARDED_BY(start_mutex_);
};

}  // namespace keel
