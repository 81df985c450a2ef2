// A user's function that the I/O thread calls until its owner closes the Callback.
//
// Once Close() has returned, the function neither runs nor will run again, and it has been
// destroyed, so that the objects to which it refers may be destroyed too. On the I/O thread Close()
// cannot wait, since the function itself may be its caller; the function is then destroyed as soon
// as it returns.
#pragma once

#include <exception>
#include <functional>
#include <memory>
#include <utility>

#include "base/mutex.h"
#include "client/cpp/core/dispatcher.h"

namespace keel {

template <class Argument>
class Callback {
 public:
  using Function = std::function<void(Argument)>;

  Callback(const Dispatcher* core, Function function)
      : core_(core), given_(function != nullptr), function_(std::move(function)) {}

  [[nodiscard]] explicit operator bool() const { return given_; }

  // Call this on the I/O thread, but not from inside the function. If the function throws, this
  // logs the exception and returns it.
  std::exception_ptr Call(Argument argument) {
    MutexLock lock(&mutex_);
    if (closed_ || !given_) return nullptr;
    running_ = true;
    Function* const function = &function_;  // nothing changes it while running_ is set
    lock.Unlock();
    std::exception_ptr thrown;
    try {
      (*function)(std::forward<Argument>(argument));
    } catch (...) {
      internal::LogException(core_, "a callback");
      thrown = std::current_exception();
    }
    lock.Lock();
    if (closed_) Destroy();
    running_ = false;
    finished_.NotifyAll();
    return thrown;
  }

  // Any thread may call this.
  void Close() {
    const MutexLock lock(&mutex_);
    closed_ = true;
    while (running_ && !core_->IsCurrent()) finished_.Wait(&mutex_);
    if (!running_) Destroy();
  }

 private:
  // Unlocks while it destroys the function, which may own objects whose destructors call this
  // class.
  void Destroy() KEEL_REQUIRES(mutex_) {
    Function function = std::exchange(function_, nullptr);
    mutex_.Unlock();
    function = nullptr;
    mutex_.Lock();
  }

  const Dispatcher* const core_;
  const bool given_;
  Mutex mutex_;
  ConditionVariable finished_;
  Function function_ KEEL_GUARDED_BY(mutex_);
  bool running_ KEEL_GUARDED_BY(mutex_) = false;
  bool closed_ KEEL_GUARDED_BY(mutex_) = false;
};

// Tells the owner of a lease or a lock of its loss, even if that was before the owner has asked.
class LossCallback : public std::enable_shared_from_this<LossCallback> {
 public:
  explicit LossCallback(Dispatcher* core) : core_(core) {}

  // ---- the owner's thread ----
  void Set(std::function<void(const Status&)> function) {
    if (core_->process().IsForked()) {
      if (function) function(core_->process().Check());
      return;
    }
    Close();
    owned_ = std::make_shared<Callback<const Status&>>(core_, std::move(function));
    core_->executor().Post([self = shared_from_this(), callback = owned_] {
      self->current_ = callback;
      if (!self->why_.ok()) callback->Call(self->why_);
    });
  }
  void Close() {
    if (owned_ != nullptr && !core_->process().IsForked()) owned_->Close();
  }

  // Call this once, on the I/O thread.
  void Lose(const Status& why) {
    why_ = why;
    if (const auto callback = current_) callback->Call(why);
  }

 private:
  Dispatcher* const core_;
  std::shared_ptr<Callback<const Status&>> owned_;
  // ---- the I/O thread ----
  std::shared_ptr<Callback<const Status&>> current_;
  Status why_;
};

}  // namespace keel
