#include "base/mutex.h"

#include <gtest/gtest.h>

#include <chrono>
#include <thread>

namespace keel {
namespace {

// Asks on another thread, because a thread must not try a mutex that it holds.
bool IsMutexFree(Mutex* mutex) {
  bool is_free = false;
  std::thread([&] {
    if (!mutex->TryLock()) return;
    is_free = true;
    mutex->Unlock();
  }).join();
  return is_free;
}

TEST(Mutex, ALockHoldsItUntilTheEndOfTheScopeExceptWhileUnlocked) {
  Mutex mutex;
  {
    MutexLock lock(&mutex);
    EXPECT_FALSE(IsMutexFree(&mutex));
    lock.Unlock();
    EXPECT_TRUE(IsMutexFree(&mutex));
    lock.Lock();
    EXPECT_FALSE(IsMutexFree(&mutex));
  }
  EXPECT_TRUE(IsMutexFree(&mutex));
}

TEST(ConditionVariable, AWaitLetsAnotherThreadTakeTheMutex) {
  Mutex mutex;
  ConditionVariable changed;
  bool is_set = false;
  MutexLock lock(&mutex);
  std::thread setter([&] {
    const MutexLock other(&mutex);
    is_set = true;
    changed.NotifyOne();
  });
  while (!is_set) changed.Wait(&mutex);
  EXPECT_FALSE(IsMutexFree(&mutex));
  lock.Unlock();
  setter.join();
}

TEST(ConditionVariable, AWaitEndsAtItsDeadlineWithTheMutexHeld) {
  Mutex mutex;
  ConditionVariable changed;
  const MutexLock lock(&mutex);
  const auto deadline = ConditionVariable::After(std::chrono::milliseconds(1));
  while (changed.WaitUntil(&mutex, deadline)) continue;
  EXPECT_GE(std::chrono::steady_clock::now(), deadline);
  EXPECT_FALSE(IsMutexFree(&mutex));
}

}  // namespace
}  // namespace keel
