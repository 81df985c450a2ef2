// A mutex, a scoped lock and a condition variable that clang's -Wthread-safety can check.
//
// Mark each field that a mutex guards with KEEL_GUARDED_BY, and each function whose caller must
// hold it with KEEL_REQUIRES. A use without the lock then fails to compile. The analysis skips
// constructors and destructors, and assumes that a lambda runs without any lock. Other compilers
// ignore the annotations.
//
// Any thread may use a Mutex or a ConditionVariable. A MutexLock belongs to the function that has
// created it.
#pragma once

#include <chrono>
#include <condition_variable>
#include <mutex>

#ifdef __clang__
#define KEEL_THREAD_ANNOTATION(annotation) __attribute__((annotation))
#else
#define KEEL_THREAD_ANNOTATION(annotation)
#endif

#define KEEL_GUARDED_BY(mutex) KEEL_THREAD_ANNOTATION(guarded_by(mutex))
#define KEEL_REQUIRES(...) KEEL_THREAD_ANNOTATION(requires_capability(__VA_ARGS__))
// Turns the analysis off in one function. A comment must say why the function is safe.
#define KEEL_NO_LOCK_ANALYSIS KEEL_THREAD_ANNOTATION(no_thread_safety_analysis)

// These are for classes and functions that lock on behalf of their callers.
#define KEEL_LOCKABLE KEEL_THREAD_ANNOTATION(capability("mutex"))
#define KEEL_SCOPED_LOCKABLE KEEL_THREAD_ANNOTATION(scoped_lockable)
#define KEEL_ACQUIRE(...) KEEL_THREAD_ANNOTATION(acquire_capability(__VA_ARGS__))
#define KEEL_TRY_ACQUIRE(...) KEEL_THREAD_ANNOTATION(try_acquire_capability(__VA_ARGS__))
#define KEEL_RELEASE(...) KEEL_THREAD_ANNOTATION(release_capability(__VA_ARGS__))

namespace keel {

class KEEL_LOCKABLE Mutex {
 public:
  void Lock() KEEL_ACQUIRE() { mutex_.lock(); }
  [[nodiscard]] bool TryLock() KEEL_TRY_ACQUIRE(true) { return mutex_.try_lock(); }
  void Unlock() KEEL_RELEASE() { mutex_.unlock(); }

 private:
  friend class ConditionVariable;
  friend class MutexLock;

  std::mutex mutex_;
};

// Holds a mutex until the end of the scope, except between Unlock and Lock.
class KEEL_SCOPED_LOCKABLE MutexLock {
 public:
  [[nodiscard]] explicit MutexLock(Mutex* mutex) KEEL_ACQUIRE(mutex) : mutex_(mutex->mutex_) {
    mutex_.lock();
  }
  MutexLock(const MutexLock&) = delete;
  MutexLock& operator=(const MutexLock&) = delete;
  ~MutexLock() KEEL_RELEASE() {
    if (is_held_) mutex_.unlock();
  }

  void Unlock() KEEL_RELEASE() {
    is_held_ = false;
    mutex_.unlock();
  }
  void Lock() KEEL_ACQUIRE() {
    mutex_.lock();
    is_held_ = true;
  }

 private:
  std::mutex& mutex_;
  bool is_held_ = true;
};

// A wait releases the mutex meanwhile. It may end without a notification, so wait in a loop. There
// are no overloads with a predicate, because the analysis could not check it.
class ConditionVariable {
 public:
  using Deadline = std::chrono::steady_clock::time_point;
  [[nodiscard]] static Deadline After(std::chrono::milliseconds timeout) {
    return std::chrono::steady_clock::now() + timeout;
  }

  void Wait(Mutex* mutex) KEEL_REQUIRES(mutex) {
    std::unique_lock lock(mutex->mutex_, std::adopt_lock);
    variable_.wait(lock);
    lock.release();
  }
  // Returns false if the deadline has passed.
  bool WaitUntil(Mutex* mutex, Deadline deadline) KEEL_REQUIRES(mutex) {
    std::unique_lock lock(mutex->mutex_, std::adopt_lock);
    const std::cv_status status = variable_.wait_until(lock, deadline);
    lock.release();
    return status == std::cv_status::no_timeout;
  }

  void NotifyOne() { variable_.notify_one(); }
  void NotifyAll() { variable_.notify_all(); }

 private:
  std::condition_variable variable_;
};

}  // namespace keel
