// Checks that a class is used by one thread only. The first check binds the object to its thread; a
// later check on another thread returns false, which is a bug.
//
//   void Store::Apply(...) {
//     KEEL_CHECK(thread_.IsCurrent()) << "Store belongs to the apply role";
//
// It serves classes that live on one thread but know no Executor. The check costs a load and a
// comparison, so it stays on in release builds. An object that is built on one thread and passed to
// another before its first check needs nothing. An object that moves later calls Detach on the old
// thread, and the next check binds it again.
#pragma once

#include <atomic>

namespace keel {

class ThreadChecker {
 public:
  ThreadChecker() = default;
  ThreadChecker(const ThreadChecker&) = delete;
  ThreadChecker& operator=(const ThreadChecker&) = delete;

  [[nodiscard]] bool IsCurrent() const {
    const void* self = Self();
    const void* owner = owner_.load(std::memory_order_relaxed);
    if (owner == self) return true;
    if (owner != nullptr) return false;
    return owner_.compare_exchange_strong(owner, self, std::memory_order_relaxed);
  }

  void Detach() { owner_.store(nullptr, std::memory_order_relaxed); }

 private:
  // The address of a thread-local variable identifies the thread while the thread lives.
  static const void* Self() { return &identity_; }

  static inline thread_local char identity_ = 0;
  mutable std::atomic<const void*> owner_ = nullptr;
};

}  // namespace keel
