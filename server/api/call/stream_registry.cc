#include "server/api/call/stream_registry.h"

#include "server/api/call/read_queue.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

// A stream that requires a leader ends after this many election timeouts without one.
constexpr int kLeaderlessTimeoutsMax = 3;
// The member checks this many times per election timeout whether it knows a leader.
constexpr int kLeaderChecksPerTimeout = 4;

}  // namespace

void StreamRegistry::Add(OpenStream* stream, const Caller* caller) {
  streams_.emplace(stream, caller);
  if (!is_checking_) CheckLater();
}

void StreamRegistry::Stop() {
  is_stopped_ = true;
  End(StatusOf(ApiError::kStopped));
}

void StreamRegistry::End(const Status& why, bool (OpenStream::*condition)() const) {
  // Ending one stream may remove it and others from the set.
  for (const auto& [stream, caller] : std::map(streams_)) {
    if (!streams_.contains(stream)) continue;
    if (condition == nullptr || (stream->*condition)()) stream->End(why);
  }
}

void StreamRegistry::EndOldLogins(const kv::AuthState& auth) {
  if (!auth.enabled()) return;
  const uint64_t revocations = auth.token_keys().revocations;
  const auto config = context_->node().status().config;
  const std::tuple now(auth.revision(), revocations, config->tombstones());
  if (std::exchange(checked_auth_, now) == now) return;
  for (const auto& [stream, caller] : std::map(streams_)) {
    if (!streams_.contains(stream)) continue;
    Status why;
    if (config->WasRemoved(caller->issuer) ||
        caller->token_revocations.value_or(revocations) != revocations) {
      why = StatusOf(ApiError::kInvalidAuthToken);
    } else if (caller->token_revocations.has_value()) {
      why = StatusOf(auth.CheckUser(caller->origin));
    }
    if (!why.ok()) stream->EndLogin(why);
  }
}

void StreamRegistry::CheckLater() {
  is_checking_ = true;
  const uint64_t poll_us = context_->options().election_timeout_ms * 1000 / kLeaderChecksPerTimeout;
  context_->client_thread().PostAfter(poll_us, [this] { Check(); });
}

void StreamRegistry::Check() {
  const bool is_leaderless = !context_->node().status().had_leader_lately;
  leaderless_checks_ = is_leaderless ? leaderless_checks_ + 1 : 0;
  // The first check without a leader only starts the count, because the leader may have been lost
  // just before.
  if (leaderless_checks_ > kLeaderlessTimeoutsMax * kLeaderChecksPerTimeout) {
    End(StatusOf(ApiError::kNoLeader), &OpenStream::requires_leader);
  }
  if (const Status fenced = CheckCurrent(context_->view()); !fenced.ok()) {
    End(fenced, &OpenStream::ends_at_fence);
  }
  EndOldLogins(context_->view()->auth());
  if (!streams_.empty()) return CheckLater();
  is_checking_ = false;
  leaderless_checks_ = 0;
}

}  // namespace keel::server_api
