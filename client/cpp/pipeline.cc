#include "keel/pipeline.h"

#include <algorithm>
#include <utility>

#include "base/mutex.h"

namespace keel {

struct Pipeline::State {
  explicit State(Options from) : options{std::max<size_t>(from.in_flight_max, 1)} {}

  const Options options;
  Mutex mutex;
  ConditionVariable changed;
  size_t in_flight KEEL_GUARDED_BY(mutex) = 0;
  uint64_t done KEEL_GUARDED_BY(mutex) = 0;
  Status failure KEEL_GUARDED_BY(mutex);

  void OnDone(const Status& status) {
    const MutexLock lock(&mutex);
    --in_flight;
    if (status.ok()) {
      ++done;
    } else if (failure.ok()) {
      failure = status;
    }
    // The one waiting thread waits either for room or for the last write to finish.
    if (in_flight == 0 || in_flight == options.in_flight_max - 1) changed.NotifyOne();
  }
};

Pipeline::Pipeline(Kv kv, Options options)
    : kv_(std::move(kv)), state_(std::make_shared<State>(options)) {}

Pipeline::~Pipeline() { (void)Flush(); }

bool Pipeline::TakeRoom() {
  const MutexLock lock(&state_->mutex);
  while (state_->in_flight >= state_->options.in_flight_max) state_->changed.Wait(&state_->mutex);
  if (!state_->failure.ok()) return false;
  ++state_->in_flight;
  return true;
}

bool Pipeline::Put(std::string key, std::string value, PutOptions options) {
  if (!TakeRoom()) return false;
  kv_.StartPut(
      {std::move(key), std::move(value), options},
      [state = state_](const Result<PutResult>& answer) { state->OnDone(answer.status()); });
  return true;
}

bool Pipeline::Delete(DeleteRequest request) {
  if (!TakeRoom()) return false;
  kv_.StartDelete(std::move(request), [state = state_](const Result<DeleteResult>& answer) {
    state->OnDone(answer.status());
  });
  return true;
}

bool Pipeline::Add(std::string key, int64_t delta, Bounds bounds) {
  if (!TakeRoom()) return false;
  kv_.StartAdd({std::move(key), delta, bounds}, [state = state_](const Result<AddResult>& answer) {
    state->OnDone(answer.status());
  });
  return true;
}

bool Pipeline::Commit(Txn txn) {
  if (!TakeRoom()) return false;
  kv_.StartCommit(std::move(txn), [state = state_](const Result<TxnResult>& answer) {
    state->OnDone(answer.status());
  });
  return true;
}

Status Pipeline::Flush() {
  const MutexLock lock(&state_->mutex);
  while (state_->in_flight != 0) state_->changed.Wait(&state_->mutex);
  return state_->failure;
}

uint64_t Pipeline::done() const {
  const MutexLock lock(&state_->mutex);
  return state_->done;
}

}  // namespace keel
