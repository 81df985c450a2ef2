#include "keel/scheduler.h"

#include <atomic>
#include <thread>

#include "base/check.h"
#include "base/mutex.h"
#include "client/cpp/core/dispatcher.h"

namespace keel::internal {

struct Suspension::State : std::enable_shared_from_this<State> {
  State(const Dispatcher* client, Scheduler given, std::shared_ptr<Cancellable> stream)
      : core(client), scheduler(std::move(given)), source(std::move(stream)) {}

  // The lock lets the destructor of the Suspension wait until the scheduler has returned.
  void Schedule() {
    const MutexLock lock(&mutex);
    operation = {};
    if (coroutine == nullptr) return;
    posting_thread = std::this_thread::get_id();
    try {
      scheduler.Post([self = shared_from_this()] { self->Resume(); });
    } catch (...) {
      LogException(core, "a Scheduler");
    }
    posting_thread = std::thread::id();
  }

  void Resume() {
    // The end of the coroutine may free the program's queue, so wait until `post` has left it.
    if (posting_thread != std::this_thread::get_id()) {
      const MutexLock wait(&mutex);
    }
    void* const address = coroutine.exchange(nullptr);
    if (address == nullptr) return;
    source = nullptr;
    KEEL_CHECK(core == nullptr || !core->options().own_thread || !core->IsCurrent())
        << "a Scheduler must not resume a coroutine on the client's I/O thread: let it post the "
           "function to one of your threads";
    std::coroutine_handle<>::from_address(address).resume();
  }

  const Dispatcher* const core;
  const Scheduler scheduler;
  // It is null unless the coroutine waits. The thread that takes it out also owns `source`.
  std::atomic<void*> coroutine = nullptr;
  std::shared_ptr<Cancellable> source;
  std::atomic<std::thread::id> posting_thread;
  Mutex mutex;
  Operation operation KEEL_GUARDED_BY(mutex);
};

Suspension::Suspension(const Dispatcher* core, Scheduler scheduler,
                       std::shared_ptr<Cancellable> source)
    : state_(std::make_shared<State>(core, std::move(scheduler), std::move(source))),
      pin_(core == nullptr ? nullptr : core->coroutine_pin()) {}

Suspension::~Suspension() {
  if (state_ == nullptr || state_->coroutine.exchange(nullptr) == nullptr) return;
  MutexLock lock(&state_->mutex);
  const Operation operation = std::exchange(state_->operation, {});
  lock.Unlock();
  const std::shared_ptr<Cancellable> source = std::move(state_->source);
  source != nullptr ? source->CancelOperation() : operation.Cancel();
}

std::shared_ptr<void> Suspension::Begin(std::coroutine_handle<> coroutine) {
  state_->coroutine = coroutine.address();
  return {nullptr, [state = state_](void* /*nothing*/) { state->Schedule(); }};
}

void Suspension::SetOperation(Operation operation) {
  const MutexLock lock(&state_->mutex);
  state_->operation = std::move(operation);
}

}  // namespace keel::internal
