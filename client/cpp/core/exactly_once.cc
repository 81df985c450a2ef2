// Sends writes through the client's session, so that each write takes effect once.
#include <algorithm>
#include <utility>

#include "api/keel/session.pb.h"
#include "base/check.h"
#include "client/cpp/core/call.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/outcome.h"

namespace keel {

namespace {

constexpr uint64_t kExpireUs = 50'000;

}  // namespace

void Dispatcher::AssignSequence(Call* call) {
  switch (session_.state()) {
    case Session::State::kUnsupported:
      call->spec.retry = call->spec.retry_without_session;
      return TryCall(call);
    case Session::State::kOpen:
      // Writes start in the order of their submission: none overtakes those that wait.
      if (waiting_.empty() && session_.HasRoom()) {
        call->once = session_.Take();
        return TryCall(call);
      }
      break;
    case Session::State::kNone:
      OpenSession();
      break;
    case Session::State::kOpening:
      break;
  }
  waiting_.push_back(call->number);
  if (waiting_timer_.IsNone()) {
    waiting_timer_ = executor_->PostAfter(kExpireUs, [this] { ExpireWaiting(); });
  }
}

void Dispatcher::OpenSession() {
  session_.OnOpening();
  // A repetition only leaves an unused session behind, which expires. That is too much for a hedge.
  CallSpec spec{.path = "/keel.api.Session/Open",
                .route = {.kind = Route::Kind::kPreferLeader},
                .retry = Retry::kRead,
                .length = Length::kLong,
                .by_client = true};
  spec.done = [this](const Result<std::string>& answer) {
    keel::api::OpenResponse response;
    if (closing_) return;
    if (answer.status().code() == Code::kUnimplemented) {
      session_.OnUnsupported();
    } else if (!answer.ok()) {
      session_.OnOpenFailed();
      return FailWaiting(answer.status().WithContext("opening a session"));
    } else if (!response.ParseFromString(*answer) || response.session() == 0) {
      session_.OnOpenFailed();
      return FailWaiting(Internal("the server's reply to the request for a session is invalid"));
    } else {
      session_.OnOpened(response.session());
    }
    StartWaiting();
  };
  // Submit the call later, since this may run inside Begin() of another call.
  executor_->Post([this, spec = std::move(spec)]() mutable { Submit(std::move(spec)); });
}

void Dispatcher::ReleaseSequence(Call* call) {
  const auto next = calls_.find(session_.ReleaseSequence(std::exchange(call->once, {})));
  if (next != calls_.end()) TryAfter(next->second.get(), 0);
}

// A full session accepts only its oldest write, so the pauses of a backoff would add up.
void Dispatcher::OnSessionFull(Call* call, const Status& status) {
  call->last_failure = status;
  call->failed_at = nullptr;
  if (!session_.AwaitOldest(call->once, call->number)) return TryAfter(call, 0);
  if (call->deadline_us == 0) return;
  TryAfter(call, call->deadline_us - std::min(call->deadline_us, NowUs()));
}

void Dispatcher::OnSessionGone(Call* call, const Status& status) {
  KEEL_CHECK(call->running.empty() || call->once.sequence == 0);
  session_.OnGone(call->once.session);
  ReleaseSequence(call);
  // An earlier attempt may have executed the write while the session existed; its reply was lost
  // with the session.
  if (call->maybe_executed || call->spec.retry != Retry::kOnce) {
    Finish(call, OutcomeUnknown(status));
    return;
  }
  call->last_failure = status;
  AssignSequence(call);
}

void Dispatcher::StartWaiting() {
  if (std::exchange(starting_waiting_, true)) return;
  while (!waiting_.empty() && !closing_) {
    const bool counted = session_.state() == Session::State::kOpen;
    if (counted ? !session_.HasRoom() : session_.state() != Session::State::kUnsupported) break;
    const uint64_t number = waiting_.front();
    waiting_.pop_front();
    const auto found = calls_.find(number);
    if (found == calls_.end()) continue;
    Call* const call = found->second.get();
    if (counted) {
      call->once = session_.Take();
    } else {
      call->spec.retry = call->spec.retry_without_session;
    }
    TryCall(call);
  }
  starting_waiting_ = false;
}

void Dispatcher::ExpireWaiting() {
  waiting_timer_ = {};
  const uint64_t now_us = NowUs();
  std::vector<uint64_t> late;
  std::erase_if(waiting_, [&](uint64_t number) {
    const auto found = calls_.find(number);
    if (found == calls_.end()) return true;
    const uint64_t deadline_us = found->second->deadline_us;
    if (deadline_us == 0 || deadline_us > now_us) return false;
    late.push_back(number);
    return true;
  });
  for (const uint64_t number : late) {
    const auto found = calls_.find(number);
    if (found != calls_.end()) GiveUp(found->second.get());
  }
  // The session may have been lost while writes were waiting for room in it.
  if (!waiting_.empty() && session_.state() == Session::State::kNone) OpenSession();
  if (!waiting_.empty() && waiting_timer_.IsNone()) {
    waiting_timer_ = executor_->PostAfter(kExpireUs, [this] { ExpireWaiting(); });
  }
}

void Dispatcher::FailWaiting(const Status& status) {
  for (const uint64_t number : std::exchange(waiting_, {})) {
    const auto found = calls_.find(number);
    if (found != calls_.end()) Finish(found->second.get(), status);
  }
}

}  // namespace keel
