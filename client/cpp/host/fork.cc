#include "client/cpp/host/fork.h"

#include <pthread.h>

#include <set>
#include <string>
#include <vector>

namespace keel {

namespace {

struct ForkState {
  Mutex mutex;
  std::set<Mutex*> mutexes KEEL_GUARDED_BY(mutex);
  std::vector<const void*> kept KEEL_GUARDED_BY(mutex);
};

ForkState& TheForkState();

// The analysis cannot follow locks that one function takes and another one releases.
void LockBeforeFork() KEEL_NO_LOCK_ANALYSIS {
  TheForkState().mutex.Lock();
  for (Mutex* const each : TheForkState().mutexes) each->Lock();
}

// LockBeforeFork has taken these locks.
void UnlockAfterFork() KEEL_NO_LOCK_ANALYSIS {
  for (Mutex* const each : TheForkState().mutexes) each->Unlock();
  TheForkState().mutex.Unlock();
}

// It is never destroyed, because a static Client may need it at the exit.
ForkState& TheForkState() {
  static ForkState* const state = [] {
    pthread_atfork(LockBeforeFork, UnlockAfterFork, UnlockAfterFork);
    return new ForkState();
  }();
  return *state;
}

}  // namespace

Status HomeProcess::Check() const {
  if (!IsForked()) return {};
  return FailedPrecondition("this Client belongs to process " + std::to_string(id_) +
                            ": make a new one after fork()");
}

void KeepForever(const void* object) {
  ForkState& state = TheForkState();
  const MutexLock lock(&state.mutex);
  state.kept.push_back(object);
}

ForkSafeMutex::ForkSafeMutex() {
  ForkState& state = TheForkState();
  const MutexLock lock(&state.mutex);
  state.mutexes.insert(this);
}

ForkSafeMutex::~ForkSafeMutex() {
  ForkState& state = TheForkState();
  const MutexLock lock(&state.mutex);
  state.mutexes.erase(this);
}

}  // namespace keel
