#include "keel/watch.h"

#include "client/cpp/core/watch_state.h"

namespace keel {

Watcher::Watcher(const Kv& kv, WatchRequest request, OnBatch on_batch)
    : state_(MakeForThisProcess<State>(kv.view(), std::move(request), std::move(on_batch))) {
  state_->Start();
}

Watcher::~Watcher() {
  Cancel();
  state_->CloseCallback();
}

Result<WatchBatch> Watcher::Next() {
  Result<Optional<WatchBatch>> next = state_->WaitNext(nullptr);
  KEEL_RETURN_IF_ERROR(next.status());
  return std::move(**next);
}

Result<Optional<WatchBatch>> Watcher::NextFor(Milliseconds timeout) {
  return state_->WaitNext(&timeout);
}

Status Watcher::WaitUntilCreated(Milliseconds timeout) {
  return internal::Await<Status>(
      *state_->core(), [&](Done<Status> done) { state_->StartWait(timeout, std::move(done)); });
}

Operation Watcher::StartWait(const std::shared_ptr<State>& state, Milliseconds timeout,
                             Done<Status> done) {
  return state->StartWait(timeout, std::move(done));
}

void Watcher::RequestProgress() { state_->RequestProgress(); }
void Watcher::Cancel() {
  state_->is_cancelled_by_owner = true;
  state_->End(Cancelled("the watch was cancelled"));
}
const Dispatcher* Watcher::core() const { return state_->core(); }
std::shared_ptr<Cancellable> Watcher::source() const { return state_; }
Revision Watcher::arrived_before() const { return state_->next(); }
Revision Watcher::compact_revision() const { return state_->compacted(); }
Header Watcher::end_header() const { return state_->end_header(); }
uint64_t Watcher::reconnects() const { return state_->reconnects(); }
Status Watcher::status() const { return state_->status(); }

Operation Watcher::StartNext(const std::shared_ptr<State>& state, Done<Result<WatchBatch>> done) {
  return state->StartNext(std::nullopt, [done = std::move(done)](MaybeBatch next) mutable {
    next.ok() ? done(std::move(**next)) : done(next.status());
  });
}

Operation Watcher::StartNextFor(const std::shared_ptr<State>& state, Milliseconds timeout,
                                Done<MaybeBatch> done) {
  return state->StartNext(timeout, std::move(done));
}

Watcher::Iterator& Watcher::Iterator::operator++() {
  Result<WatchBatch> next = watcher_->Next();
  if (!next.ok() && watcher_->state_->is_cancelled_by_owner) {
    watcher_ = nullptr;
  } else {
    batch_ = OrThrow(std::move(next));
  }
  return *this;
}

}  // namespace keel
