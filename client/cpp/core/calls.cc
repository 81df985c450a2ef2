// Runs the attempts of a call: picks a member, adds another one if the reply is late, interprets
// the results, and retries or ends the call.
#include <algorithm>
#include <array>
#include <charconv>
#include <utility>
#include <vector>

#include "api/errors/list.h"
#include "api/etcdserverpb/auth.pb.h"
#include "client/cpp/core/call.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/outcome.h"

namespace keel {

namespace {

// After so many internal errors or refusals of a proxy in a row, no further attempt will succeed.
constexpr uint32_t kAmbiguousFailuresMax = 3;
constexpr uint32_t kAttemptTimeoutsCounted = 4;
constexpr std::string_view kAuthenticate = "/etcdserverpb.Auth/Authenticate";

// Returns whether a call may be sent again although the server may have executed it.
bool IsRepeatable(Retry retry) { return retry != Retry::kUnsent && retry != Retry::kSafe; }

Hedging::Kind KindOf(const CallSpec& spec) {
  if (spec.retry != Retry::kRead) return Hedging::Kind::kWrite;
  return spec.path == kAuthenticate ? Hedging::Kind::kLogin : Hedging::Kind::kRead;
}

void AddNumber(net::Metadata* metadata, std::string_view name, uint64_t number) {
  std::array<char, 20> digits{};
  const auto [end, error] = std::to_chars(digits.data(), digits.data() + digits.size(), number);
  metadata->Add({name, std::string_view(digits.data(), static_cast<size_t>(end - digits.data()))});
}

}  // namespace

// Receives the events of one attempt from its channel.
class Dispatcher::AttemptObserver final : public net::CallObserver {
 public:
  AttemptObserver(Dispatcher* core, const Call& call, const Attempt& attempt)
      : core_(core),
        number_(call.number),
        attempt_(attempt),
        has_session_(call.once.sequence != 0) {}

  void OnPartialMessage() override { NoteData(SilenceDetector::Message::kPartial); }

  net::Flow OnMessage(std::string_view message) override {
    NoteData(SilenceDetector::Message::kComplete);
    ++messages_;
    response_ = message;
    return net::Flow::kMore;
  }

  void OnDone(const Status& status, const net::Metadata& trailers) override {
    // Only Keel has sessions, so etcd's words without details would come from a proxy.
    Status end = has_session_ ? status : RecognizeEtcdError(status);
    if (end.ok() && messages_ != 1) {
      end = Internal("the server did not send exactly one response to a unary call");
    }
    const Outcome outcome = OutcomeOf(end, trailers);
    if (outcome == Outcome::kUnreachable) end = AsUnreachable(end);
    core_->OnAttemptEnd(number_, attempt_.number, outcome, std::move(end), std::move(response_));
  }

 private:
  void NoteData(SilenceDetector::Message message) {
    core_->silence_detector_.OnReplyData(attempt_.endpoint, attempt_.sent_us, message);
  }

  Dispatcher* const core_;
  const uint64_t number_;
  const Attempt attempt_;
  const bool has_session_;
  std::string response_;
  uint64_t messages_ = 0;
};

void Dispatcher::TryCall(Call* call) {
  call->timer = {};
  const uint64_t now_us = NowUs();
  if (call->deadline_us != 0 && now_us >= call->deadline_us) return GiveUp(call);
  if (login_.is_needed() && call->spec.path != kAuthenticate) return TryOnceLoggedIn(call);
  EndpointPool::Endpoint* endpoint = pool_.Pick(call->spec.route, call->failed_at);
  // While the others elect a successor, they time out too and still name the hung leader. Going
  // back to it would waste the longest attempt so far, unless the others are down.
  if (endpoint != nullptr && endpoint == call->hung_at &&
      call->attempt_timeouts < pool_.endpoints().size()) {
    EndpointPool::Endpoint* const other = pool_.Pick(call->spec.route, call->hung_at);
    if (other == nullptr || pool_.IsUp(*other)) endpoint = other;
  }
  if (endpoint == nullptr) {
    if (call->spec.route.kind == Route::Kind::kEndpoint) {
      return Fail(call, pool_.Parse(call->spec.route.endpoint).status());
    }
    if (call->spec.route.kind != Route::Kind::kLeader) return TryOnceMemberIsPicked(call);
    member_discovery_.RefreshSoon();
    return TryAgain(call, Unavailable("the leader is not known"), false);
  }
  StartAttempt(call, endpoint, now_us);
}

void Dispatcher::StartAttempt(Call* call, EndpointPool::Endpoint* endpoint, uint64_t now_us) {
  ++call->attempts;
  net::CallOptions options{.path = std::string(call->spec.path), .metadata = Credentials()};
  for (const auto& [name, value] : call->spec.metadata) options.metadata.Add({name, value});
  if (!call->spec.traceparent.empty())
    options.metadata.Add({"traceparent", call->spec.traceparent});
  if (call->once.sequence != 0) {
    AddNumber(&options.metadata, "keel-session", call->once.session);
    AddNumber(&options.metadata, "keel-sequence", call->once.sequence);
    AddNumber(&options.metadata, "keel-nonce", call->once.nonce);
    AddNumber(&options.metadata, "keel-acknowledged", session_.Acknowledged(call->once.session));
  }
  if (call->deadline_us != 0) options.timeout_us = call->deadline_us - now_us;
  const uint64_t limit_us = ToUs(options_.attempt_timeout)
                            << std::min(call->attempt_timeouts, kAttemptTimeoutsCounted);
  // A slow request would be just as slow at the next member. So the limit is only for a client
  // without probes, which has no other way to leave a silent member.
  if (ToUs(options_.hedge_delay_min) == 0 && limit_us != 0 && IsRepeatable(call->spec.retry) &&
      call->spec.length != Length::kUnlimited && call->spec.route.kind != Route::Kind::kEndpoint) {
    const uint64_t whole_us = limit_us + call->spec.wait_us;
    if (options.timeout_us == 0 || options.timeout_us > whole_us) options.timeout_us = whole_us;
  }
  net::Channel* const channel = call->MayMerge() && !options_.single_calls
                                    ? pool_.MergingChannelOf(endpoint)
                                    : pool_.ChannelOf(endpoint);
  endpoint->upload_bytes += call->UploadBytes();
  Attempt attempt{.number = call->attempts,
                  .endpoint = endpoint,
                  .channel = channel,
                  .sent_us = now_us,
                  .queued_bytes = endpoint->upload_bytes,
                  .is_last_resort = pool_.IsLastResort(*endpoint)};
  attempt.id = member_discovery_.StartCall(call->spec.route, endpoint, channel, std::move(options),
                                           std::make_unique<AttemptObserver>(this, *call, attempt));
  call->running.push_back(attempt);
  // A channel always accepts the first message. If the call has already ended, OnDone() reports
  // that.
  (void)channel->Write(attempt.id, call->request);
  channel->CloseWrites(attempt.id);
  silence_detector_.OnCallStarted(now_us);
}

bool Dispatcher::CheckLateCalls() {
  const uint64_t now_us = NowUs();
  bool is_waiting = false;
  std::vector<Call*> late;
  for (const auto& [number, call] : calls_) {
    if (call->spec.route.kind == Route::Kind::kEndpoint) continue;
    const uint64_t delay_us = hedging_.DelayUs(KindOf(call->spec));
    bool is_late = false;
    for (const Attempt& attempt : call->running) {
      if (attempt.is_replaced) continue;
      is_waiting = true;
      if (now_us < attempt.sent_us + delay_us && !attempt.endpoint->silent) continue;
      is_late = true;
      silence_detector_.OnLateCall(attempt.endpoint, attempt.sent_us);
    }
    const bool has_time = call->deadline_us == 0 || now_us < call->deadline_us;
    if (is_late && has_time && call->MayMove() && !call->deferred) late.push_back(call.get());
  }
  // The budget goes to the calls that have waited longest.
  std::ranges::sort(late, {}, &Call::number);
  for (Call* const call : late) SendToAnotherMember(call, now_us);
  return is_waiting;
}

bool Dispatcher::MayHedge(const Call& call) {
  if (call.is_hedged || call.spec.length != Length::kShort || !hedging_.HasBudget()) return false;
  if (!call.MayRunTwice()) return false;
  return std::ranges::none_of(call.running, [this](const Attempt& attempt) {
    return !attempt.is_replaced && silence_detector_.IsTransferring(attempt.endpoint);
  });
}

// The earlier attempts go on, because their member may answer first, or have the only full reply.
void Dispatcher::SendToAnotherMember(Call* call, uint64_t now_us) {
  const auto stuck = std::ranges::find_if(call->running, [](const Attempt& attempt) {
    return attempt.endpoint->silent && !attempt.is_replaced;
  });
  const bool is_hedge = stuck == call->running.end();
  if (is_hedge ? !MayHedge(*call) : now_us < stuck->sent_us + Hedging::StayUs(call->moves)) return;
  std::vector<EndpointPool::Endpoint*> taken;
  taken.reserve(call->running.size());
  for (const Attempt& attempt : call->running) taken.push_back(attempt.endpoint);
  EndpointPool::Endpoint* const endpoint = pool_.PickAnother(call->spec.route, taken);
  if (endpoint == nullptr) return;
  if (is_hedge) {
    hedging_.Spend();
    call->is_hedged = true;
  } else {
    LogAttempt(*call, *stuck, Unavailable("the member is silent"));
    stuck->is_replaced = true;
    ++call->moves;
  }
  StartAttempt(call, endpoint, now_us);
}

void Dispatcher::TryOnceMemberIsPicked(Call* call) {
  AwaitMember([this, number = call->number](const Status& status) {
    const auto found = calls_.find(number);
    if (found == calls_.end()) return;
    Call* const waiting = found->second.get();
    if (status.ok()) return TryCall(waiting);
    if (waiting->spec.retry == Retry::kUnsent) return Finish(waiting, status);
    if (pool_.AllRefuseTls() && !waiting->maybe_executed) return Fail(waiting, status);
    TryAgain(waiting, status, false);
  });
}

void Dispatcher::TryOnceLoggedIn(Call* call) {
  // The login may take the client's whole timeout, but a destructor's call has only a second.
  if (call->deadline_us != 0 && call->spec.timeout_us != ToUs(options_.timeout))
    TryAfter(call, call->deadline_us - std::min(call->deadline_us, NowUs()));
  login_.Await([this, number = call->number](const Status& status) {
    const auto found = calls_.find(number);
    if (found == calls_.end()) return;
    executor_->Cancel(found->second->timer);
    status.ok() ? TryCall(found->second.get()) : Fail(found->second.get(), status);
  });
}

void Dispatcher::Authenticate(std::function<void(Status, std::string token)> done) {
  etcdserverpb::AuthenticateRequest request;
  request.set_name(options_.user);
  request.set_password(options_.password);
  CallSpec spec{.path = kAuthenticate,
                .request = request.SerializeAsString(),
                .retry = Retry::kRead,
                .timeout_us = ToUs(options_.timeout),
                .by_client = true};
  spec.done = [this, done = std::move(done)](const Result<std::string>& answer) {
    etcdserverpb::AuthenticateResponse response;
    if (answer.ok() && response.ParseFromString(*answer)) {
      done({}, response.token());
      // Members name each other only to a client that has logged in.
      if (options_.discover && !closing_) member_discovery_.RefreshSoon();
      return;
    }
    const bool is_off = HasReason(answer.status(), ApiError::kAuthNotEnabled);
    done(is_off ? Status() : answer.status(), {});
  };
  (void)Submit(std::move(spec));
}

void Dispatcher::OnAttemptEnd(uint64_t number, uint32_t attempt, Outcome outcome, Status status,
                              std::string response) {
  const auto found = calls_.find(number);
  // The call was cancelled, or another attempt has ended it.
  if (found == calls_.end()) return;
  Call* const call = found->second.get();
  const auto place = std::ranges::find(call->running, attempt, &Attempt::number);
  const Attempt ended = *place;
  call->running.erase(place);
  ended.endpoint->upload_bytes -= call->UploadBytes();
  NoteEnd(call, ended, status, outcome == Outcome::kUnreachable);
  if (status.ok()) return Finish(call, std::move(response));
  if (outcome == Outcome::kUnknown || outcome == Outcome::kAnswerLost) call->maybe_executed = true;
  if (outcome == Outcome::kFinal) return Finish(call, std::move(status));
  if (call->deferred) {
    if (!call->running.empty()) return;
    const Call::Failure failure = *std::exchange(call->deferred, std::nullopt);
    return OnFailure(call, failure.outcome, failure.status);
  }
  if (ended.is_replaced) return;
  if (outcome == Outcome::kFenced) {
    // The token may have come from the fenced cluster.
    call->has_logged_in_again = false;
    if (ended.is_last_resort && pool_.HasNoOtherCluster(call->begun_us))
      outcome = Outcome::kRefused;
  }
  if (call->spec.path != kAuthenticate && login_.IsRefusal(status)) {
    if (call->HasActiveAttempt()) return;
    return std::exchange(call->has_logged_in_again, true) ? Fail(call, status) : TryCall(call);
  }
  // Another attempt may still get the reply of this write. It may also execute the write, so the
  // write must neither be reported as refused nor move to a new session yet.
  const bool lacks_reply = outcome == Outcome::kAnswerLost || outcome == Outcome::kSessionGone ||
                           outcome == Outcome::kRefused;
  if (lacks_reply && call->once.sequence != 0 && !call->running.empty()) {
    call->deferred = {.outcome = outcome, .status = std::move(status)};
    return;
  }
  if (lacks_reply || !call->HasActiveAttempt()) OnFailure(call, outcome, status);
}

void Dispatcher::OnFailure(Call* call, Outcome outcome, const Status& status) {
  const bool only_unsent = call->spec.retry == Retry::kUnsent;
  const bool has_target = call->spec.route.kind == Route::Kind::kEndpoint;
  switch (outcome) {
    case Outcome::kFinal:
      return Finish(call, status);
    case Outcome::kFenced:
      return has_target ? Fail(call, status) : TryAgain(call, status, true);
    case Outcome::kUnreachable:
      if (IsTlsRefusal(status) && pool_.AllRefuseTls()) return Fail(call, status);
      if (has_target || (only_unsent && call->attempts >= pool_.CountCandidates())) {
        return Finish(call, status);
      }
      return TryAgain(call, status, true);
    case Outcome::kNotDone:
      if (has_target || only_unsent) return Finish(call, status);
      return TryAgain(call, status, false);
    case Outcome::kSessionFull:
      if (call->once.sequence == 0) return Fail(call, status);
      return OnSessionFull(call, status);
    case Outcome::kSessionGone:
      return OnSessionGone(call, status);
    case Outcome::kRefused:
    case Outcome::kAnswerLost:
      return Fail(call, status);
    case Outcome::kUnknown:
      return OnUnknown(call, status);
  }
}

// Updates the pool with what the result of an attempt says about its member.
void Dispatcher::NoteEnd(Call* call, const Attempt& attempt, const Status& status,
                         bool never_sent) {
  EndpointPool::Endpoint* const endpoint = attempt.endpoint;
  const uint64_t now_us = NowUs();
  const bool is_unlimited = call->spec.length == Length::kUnlimited;
  endpoint->refuses_tls = IsTlsRefusal(status);
  if (IsReplyOfMember(status)) pool_.OnContact();
  last_failure_ = IndicatesLeaderChange(status) ? status : Status();
  if (status.ok()) {
    const bool shows_latency = !is_unlimited && call->spec.wait_us == 0;
    if (shows_latency) pool_.OnAnswered(endpoint, now_us - attempt.sent_us);
    const Hedging::Reply reply{.sent_us = attempt.sent_us, .received_us = now_us};
    if (call->spec.length == Length::kShort) hedging_.OnReply(KindOf(call->spec), reply);
    if (call->UploadBytes() != 0) hedging_.OnUpload(attempt.queued_bytes, reply);
    return;
  }
  call->failed_at = endpoint;
  if (IsReplyOfMember(status)) {
    call->last_refusal = status;
    // Otherwise a web server at a stale address could end a call during an election.
    if (!IsAmbiguous(status)) call->ambiguous_failures = 0;
  }
  if (AdvisesRetry(status, ErrorRetry::kAtVoter)) endpoint->learner = true;
  if (AdvisesRetry(status, ErrorRetry::kAtOtherAddress)) endpoint->verified = false;
  if (AdvisesRetry(status, ErrorRetry::kAtOtherCluster)) member_discovery_.OnFenced(endpoint);
  if (!IndicatesLeaderChange(status)) return;
  LogAttempt(*call, attempt, status);
  pool_.ForgetFirstIf(endpoint);
  // If the caller's timeout is shorter than the attempt timeout, a timeout says nothing about the
  // member.
  const bool early = now_us - attempt.sent_us < ToUs(options_.attempt_timeout) + call->spec.wait_us;
  if (status.code() == Code::kDeadlineExceeded && (is_unlimited || early)) return;
  if (never_sent || !IsReplyOfMember(status)) {
    pool_.OnUnreachable(endpoint);
  } else if (call->spec.route.kind != Route::Kind::kEndpoint) {
    silence_detector_.OnNoLeader(endpoint, now_us);
  }
  if (pool_.leader() == endpoint) pool_.ForgetLeader();
  member_discovery_.RefreshSoon();
}

void Dispatcher::OnUnknown(Call* call, const Status& status) {
  const bool out_of_time = call->deadline_us != 0 && NowUs() >= call->deadline_us;
  if (out_of_time) {
    // An earlier failure says more than the deadline that has cut off the last attempt.
    if (call->last_failure.ok()) call->last_failure = status;
    return GiveUp(call);
  }
  if (status.code() == Code::kDeadlineExceeded && ++call->attempt_timeouts == 1) {
    call->hung_at = call->failed_at;
  }
  bool repeat = IsRepeatable(call->spec.retry) && call->spec.route.kind != Route::Kind::kEndpoint;
  if (IsAmbiguous(status) && ++call->ambiguous_failures >= kAmbiguousFailuresMax) repeat = false;
  if (repeat) return TryAgain(call, status, true);
  Finish(call, OutcomeUnknownIfWrite(call->spec.retry, status));
}

void Dispatcher::TryAgain(Call* call, const Status& reason, bool at_once) {
  if (const Status contact = pool_.CheckFirstContact(call->begun_us, reason); !contact.ok()) {
    return Fail(call, contact);
  }
  call->last_failure = reason;
  uint64_t wait_us = 0;
  // Try another member at once. After all of them have failed, wait before the next attempt.
  const bool hasty = at_once && ++call->immediate_retries < pool_.endpoints().size();
  if (!hasty) {
    wait_us = BackoffUs(call->backoffs++);
    call->immediate_retries = 0;
  }
  const uint64_t now_us = NowUs();
  if (call->deadline_us != 0 && now_us + wait_us >= call->deadline_us) {
    wait_us = call->deadline_us > now_us ? call->deadline_us - now_us : 0;
  }
  TryAfter(call, wait_us);
}

void Dispatcher::TryAfter(Call* call, uint64_t wait_us) {
  executor_->Cancel(call->timer);
  call->timer = executor_->PostAfter(wait_us, [this, number = call->number] {
    const auto found = calls_.find(number);
    if (found != calls_.end()) TryCall(found->second.get());
  });
}

void Dispatcher::GiveUp(Call* call) {
  std::string words = "no answer within " + std::to_string(call->spec.timeout_us / 1000) +
                      " ms from " + pool_.Names();
  const Status& failure = call->last_failure.ok() ? last_failure_ : call->last_failure;
  if (!failure.ok()) words += "; the last failure: " + failure.ToString();
  // A member without a leader may hold a request until the call times out.
  std::string leaderless;
  for (const auto& endpoint : pool_.endpoints()) {
    // Discovery may have met the fence first, and so have kept the call away from it.
    if (call->last_refusal.ok() && endpoint->fenced_at_us > call->begun_us)
      call->last_refusal = StatusOf(ApiError::kFenced);
    if (endpoint->leaderless_at_us <= call->begun_us) continue;
    leaderless += (leaderless.empty() ? "" : ",") + endpoint->name;
  }
  if (!leaderless.empty()) words += "; these members answer but have no leader: " + leaderless;
  // A full disk or a fence explains the timeout better than that nobody has answered.
  const ErrorKind kind = ErrorKindOf(call->last_refusal);
  if (kind != ErrorKind::kNoSpace && kind != ErrorKind::kFenced)
    return Fail(call, DeadlineExceeded(std::move(words)));
  Fail(call, call->last_refusal.WithContext("still refused after " +
                                            std::to_string(call->spec.timeout_us / 1000) + " ms"));
}

void Dispatcher::Fail(Call* call, const Status& status) {
  const bool is_in_doubt = call->maybe_executed || !call->running.empty();
  Finish(call, is_in_doubt ? OutcomeUnknownIfWrite(call->spec.retry, status) : status);
}

void Dispatcher::Finish(Call* call, Result<std::string> result) {
  executor_->Cancel(call->timer);
  auto node = calls_.extract(call->number);
  for (const Attempt& attempt : call->running) {
    attempt.endpoint->upload_bytes -= call->UploadBytes();
    attempt.channel->Cancel(attempt.id);
  }
  if (!call->spec.by_client) {
    operations_ -= 1;
    operations_bytes_ -= call->request_bytes;
  }
  const bool counted = call->once.sequence != 0;
  if (counted) ReleaseSequence(call);
  Report(*call, result);
  if (call->beginning) {
    executor_->Post([done = std::move(call->spec.done), result = std::move(result)]() mutable {
      done(std::move(result));
    });
  } else {
    call->spec.done(std::move(result));
  }
  if (counted) StartWaiting();
}

}  // namespace keel
