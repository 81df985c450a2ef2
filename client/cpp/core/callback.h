// A user's function that the I/O thread calls until its owner closes the Callback.
//
// Once Close() has returned, the function neither runs nor will run again, and it has been
// destroyed, so that the objects to which it refers may be destroyed too. On the I/O thread Close()
// cannot wait, since the function itself may be its caller; the function is then destroyed as soon
// as it returns.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <utility>

#include "client/cpp/core/dispatcher.h"

namespace keel::client {

template <class Argument>
class Callback {
 public:
  using Function = std::function<void(Argument)>;

  Callback(const Dispatcher* core, Function function)
      : core_(core), given_(function != nullptr), function_(std::move(function)) {}

  [[nodiscard]] explicit operator bool() const { return given_; }

  // Call this on the I/O thread, but not from inside the function.
  void Call(Argument argument) {
    std::unique_lock lock(mutex_);
    if (closed_ || !given_) return;
    running_ = true;
    lock.unlock();
    function_(std::forward<Argument>(argument));
    lock.lock();
    if (closed_) Destroy(&lock);
    running_ = false;
    finished_.notify_all();
  }

  // Any thread may call this.
  void Close() {
    std::unique_lock lock(mutex_);
    closed_ = true;
    if (!core_->IsCurrent()) finished_.wait(lock, [this] { return !running_; });
    if (!running_) Destroy(&lock);
  }

 private:
  // Unlocks while it destroys the function, which may own objects whose destructors call this
  // class.
  void Destroy(std::unique_lock<std::mutex>* lock) {
    Function function = std::exchange(function_, nullptr);
    lock->unlock();
    function = nullptr;
    lock->lock();
  }

  const Dispatcher* const core_;
  const bool given_;
  std::mutex mutex_;
  std::condition_variable finished_;
  // Used only by the I/O thread while the function runs; otherwise guarded by mutex_.
  Function function_;
  bool running_ = false;
  bool closed_ = false;
};

}  // namespace keel::client
