// The base of an operation that makes several calls, one after the other.
//
// It runs on the I/O thread, and lives for as long as one of its calls runs. A cancellation ends
// the call in `running_`. Before each further call, the operation must check is_cancelled().
#pragma once

#include <memory>
#include <utility>

#include "client/cpp/core/dispatcher.h"

namespace keel {

[[nodiscard]] inline Status CancelledError() { return Cancelled("the operation was cancelled"); }

class Steps : public Cancellable, public std::enable_shared_from_this<Steps> {
 public:
  // Any thread may call these two.
  Operation Start() {
    // In a forked child, the first call fails at once, and so ends the operation.
    if (core_->process().IsForked()) Begin();
    core_->Defer([self = shared_from_this()] { self->Begin(); });
    return {.instead = shared_from_this()};
  }
  void CancelOperation() final {
    core_->Defer([self = shared_from_this()] {
      self->is_cancelled_ = true;
      self->running_.Cancel();
    });
  }

 protected:
  explicit Steps(Dispatcher* core) : core_(core) {}
  virtual void Begin() = 0;

  [[nodiscard]] bool is_cancelled() const { return is_cancelled_ || core_->closing(); }
  // Returns the callback of a call, which passes its result to `next`.
  template <class Next>
  auto Then(Next next) {
    return [self = shared_from_this(), next = std::move(next)](auto result) mutable {
      self->running_ = {};
      next(std::move(result));
    };
  }
  // Calls `next` after the time, or earlier if `running_` is cancelled.
  template <class Next>
  void Pause(Milliseconds time, Next next) {
    running_ = core_->Pause(time, Then([next](const Status& /*end*/) { next(); }));
  }

  Dispatcher* const core_;
  Operation running_;

 private:
  bool is_cancelled_ = false;
};

}  // namespace keel
