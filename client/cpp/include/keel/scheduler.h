// The tokens of keel/coroutine.h, and the part of their work that needs no template.
//
// The tokens are plain values, which any thread may use.
#pragma once

#include <coroutine>
#include <functional>
#include <memory>
#include <utility>

#include "keel/async.h"

namespace keel {

// A completion token, with which co_await yields the plain value or throws an Error.
class Scheduler {
 public:
  // Any thread may call `post`. It must put its argument into the queue of one of the program's
  // threads, and return without blocking. If it runs the argument on the client's I/O thread
  // instead, the program stops.
  explicit Scheduler(std::function<void(std::function<void()>)> post) : post_(std::move(post)) {}
  template <std::invocable<std::function<void()>> Function>
  explicit Scheduler(Function&& post) : post_(std::forward<Function>(post)) {
    internal::CheckTemporary<Function>();
  }

  void Post(std::function<void()> resume) const { post_(std::move(resume)); }

 private:
  std::function<void(std::function<void()>)> post_;
};

// A completion token, with which co_await yields the Result or the Status, and never throws.
class AsResult {
 public:
  explicit AsResult(Scheduler scheduler) : scheduler_(std::move(scheduler)) {}

  [[nodiscard]] const Scheduler& scheduler() const { return scheduler_; }

 private:
  Scheduler scheduler_;
};

namespace internal {

// The wait of one coroutine for one operation. The destructor cancels an operation for which the
// coroutine still waits.
class Suspension {
 public:
  // Initiate() of keel/async.h explains `core` and `source`.
  Suspension(const Dispatcher* core, Scheduler scheduler, std::shared_ptr<Cancellable> source);
  Suspension(Suspension&&) = default;
  ~Suspension();

  // Returns a ticket. The coroutine is scheduled when the last copy of that is destroyed.
  [[nodiscard]] std::shared_ptr<void> Begin(std::coroutine_handle<> coroutine);
  void SetOperation(Operation operation);

 private:
  struct State;

  std::shared_ptr<State> state_;
  // It keeps a closed client's core, so that the later operations of the coroutine can fail.
  std::shared_ptr<const void> pin_;
};

}  // namespace internal
}  // namespace keel
