#include "jepsen/sandbox/explore/injector.h"

#include <algorithm>

#include "api/errors/list.h"
#include "api/etcdserverpb/watch.pb.h"
#include "base/numbers.h"

namespace keel::jepsen::explore {
namespace {

// A member that cannot commit or confirm a request holds it for this time.
constexpr auto kMemberRequestTimeout = std::chrono::seconds(5);
// etcd's clients report their own deadline as another error than a member's, so a run waits for it.
constexpr uint64_t kAwaitedTimeoutUsMax = 5'000'000;
// A late request for a lock may wait for its holder, and then nobody waits for it.
constexpr auto kBlockedWriteWait = std::chrono::seconds(1);

std::string SequenceOf(const Exchange& exchange) {
  const auto session = exchange.metadata.Find("keel-session");
  const auto sequence = exchange.metadata.Find("keel-sequence");
  return session && sequence ? std::string(*session) + "/" + std::string(*sequence) : "";
}

// A library may keep the connection of a write that it has given up, but its next write tells.
bool Acknowledges(const Exchange& later, const Exchange& write) {
  const auto number = [](const Exchange& exchange, std::string_view name) {
    return ParseNumber<uint64_t>(exchange.metadata.Find(name).value_or(""));
  };
  return number(write, "keel-sequence") &&
         number(later, "keel-session") == number(write, "keel-session") &&
         number(later, "keel-acknowledged") >= number(write, "keel-sequence");
}

bool IsLate(Fault fault) { return fault == Fault::kLate || fault == Fault::kVeryLate; }

bool FailsCall(Fault fault) {
  return IsLate(fault) || fault == Fault::kLostReply || fault == Fault::kLostRequest ||
         fault == Fault::kRefused;
}

bool IsCreated(const std::string& reply) {
  etcdserverpb::WatchResponse message;
  return message.ParseFromString(reply) && message.created();
}

}  // namespace

void Injector::OnRequest(const ExchangePtr& exchange) {
  const Request& request = exchange->request;
  if (IsProgram(exchange->role) && request.name == "watch") {
    watchers_[exchange].start_revisions.push_back(request.start_revision);
  }
  exchange->call.reset();
  is_acknowledged_ |= has_begun() && Acknowledges(*exchange, *target_);
  if (request.is_call()) callers_.insert(exchange->role);
  if (!request.is_call() || exchange->role == Role::kSetup || exchange->role == Role::kCheck)
    return;
  if (IsAttempt(*exchange)) {
    attempts_.insert(exchange);
    return;
  }
  if (FollowsLateWrite(*exchange)) SendLateWrite();
  const Trace::Added added = options_.trace->Add(
      exchange->role, request,
      request.access == Access::kRead ? exchange->request_bytes : SequenceOf(*exchange));
  exchange->call = added.place;
  if (!added.is_new || exchange->role != Role::kProgram || stage_ != Stage::kWaiting) return;
  Call& call = options_.trace->at(added.place);
  has_watch_ |= request.access == Access::kWatch;
  call.is_explored = true;
  call.has_holdings = !options_.holdings->empty();
  call.has_holdings_after = true;  // until its reply says otherwise
  call.has_watch = has_watch_;
  const std::optional<Plan>& plan = options_.plan;
  if (!plan || request.name != plan->call_name || call.count != plan->call_count) return;
  // The same name can stand for a read in one run, and for a write in another.
  if (!Fits(fault(), call, /*has_rival=*/true)) return;
  call.has_fault = true;
  if (FailsCall(fault()))
    call.failure = fault() == Fault::kRefused ? "unavailable" : "outcome unknown";
  // The result belongs to a later moment.
  if (IsLate(fault()) || fault() == Fault::kPause) exchange->call.reset();
  target_ = exchange;
  attempts_.insert(exchange);
  stage_ = fault() == Fault::kKillBefore || fault() == Fault::kPause ? Stage::kDue : Stage::kActive;
}

// A read has no sequence number, so the proxy takes every equal one for a retry.
bool Injector::IsAttempt(const Exchange& exchange) const {
  if (!has_begun() || exchange.role != Role::kProgram || exchange.path != target_->path)
    return false;
  if (!IsFailing() && !(is_due() && IsPause(fault()))) return false;
  if (target_->request.access == Access::kRead) {
    return exchange.request_bytes == target_->request_bytes;
  }
  return !SequenceOf(exchange).empty() && SequenceOf(exchange) == SequenceOf(*target_);
}

bool Injector::IsFailing() const { return stage_ == Stage::kActive && FailsCall(fault()); }

void Injector::OnReply(const ExchangePtr& exchange) {
  const bool is_target = exchange == target_;
  if (IsProgram(exchange->role)) {
    options_.holdings->Note(*exchange, (is_target && IsFailing()) || !exchange->client.IsOpen());
  }
  if (exchange->call) {
    Call& call = options_.trace->at(*exchange->call);
    call.result = DescribeReply(exchange->path, exchange->replies.back());
    call.has_holdings_after = !options_.holdings->empty();
    call.has_found_no_task = HasFoundNoTask(exchange->path, exchange->replies.back());
  }
  if (IsProgram(exchange->role) && exchange->path == kWatchPath) return OnWatchReply(exchange);
  if (is_target && stage_ == Stage::kActive &&
      (fault() == Fault::kStaleWatch || fault() == Fault::kPauseAfter)) {
    stage_ = Stage::kDue;
  }
}

void Injector::OnWatchReply(const ExchangePtr& exchange) {
  etcdserverpb::WatchResponse reply;
  if (!reply.ParseFromString(exchange->replies.back())) return;
  Watchers& watchers = watchers_[exchange];
  if (!reply.created() || watchers.start_revisions.empty()) {
    if (watchers.compacted.contains(reply.watch_id())) exchange->replies.pop_back();
    return;
  }
  watchers.compacted.erase(reply.watch_id());
  const int64_t start = watchers.start_revisions.front();
  watchers.start_revisions.pop_front();
  if (start > 0 && start < compacted_revision_) EndWatch(exchange);
  const bool is_target = exchange == target_ && watchers.start_revisions.empty();
  if (is_target && stage_ == Stage::kActive &&
      (fault() == Fault::kStaleWatch || fault() == Fault::kCompacted))
    stage_ = Stage::kDue;
}

// The last one of the exchange's replies says that the watch is created.
void Injector::EndWatch(const ExchangePtr& exchange) {
  etcdserverpb::WatchResponse reply;
  if (exchange->replies.empty() || !reply.ParseFromString(exchange->replies.back())) return;
  reply.set_created(false);
  reply.set_canceled(true);
  reply.set_compact_revision(compacted_revision_);
  reply.mutable_header()->set_revision(std::max(reply.header().revision(), compacted_revision_));
  exchange->replies.push_back(reply.SerializeAsString());
  watchers_[exchange].compacted.insert(reply.watch_id());
}

void Injector::OnEnd(const ExchangePtr& exchange) {
  if (exchange->call && !exchange->end->ok() && !exchange->has_request_stream) {
    options_.trace->at(*exchange->call).result = "error: " + std::string(exchange->end->message());
  }
  if (exchange == target_ && stage_ == Stage::kActive && fault() == Fault::kKillAfter) {
    stage_ = Stage::kDue;
  }
}

Gatekeeper::Gates Injector::Decide(const ExchangePtr& exchange) {
  if (!has_begun() || !IsProgram(exchange->role)) return {};
  const bool is_attempt = attempts_.contains(exchange);
  const bool is_watch = exchange->path == kWatchPath;
  switch (fault()) {
    case Fault::kLostReply:
    case Fault::kLostRequest:
    case Fault::kRefused:
      return is_attempt ? DecideFailure(exchange) : Gates();
    case Fault::kLate:
    case Fault::kVeryLate:
      if (is_attempt) return DecideFailure(exchange);
      return {.request = !FollowsLateWrite(*exchange) || !SendLateWrite()};
    case Fault::kKillBefore:
    case Fault::kKillAfter:
      return is_attempt ? Gates{.request = fault() == Fault::kKillAfter, .reply = false} : Gates();
    case Fault::kPause:
    case Fault::kPauseAfter:
      if (!is_due()) return {};
      return {
          .request = serves_others_ && !is_attempt && exchange->request.access != Access::kRenewal,
          .reply = !is_attempt && !is_watch};
    case Fault::kStaleWatch:
    case Fault::kCompacted:
      if (is_due()) return {.reply = !is_attempt && !is_watch};
      // A program may wait for a new watch before it goes on, and that shows no event.
      return {.reply = !holds_events() || !is_watch || exchange->replies.empty() ||
                       IsCreated(exchange->replies.front())};
  }
  return {};
}

Gatekeeper::Gates Injector::DecideFailure(const ExchangePtr& exchange) {
  const bool is_write = exchange->request.access == Access::kWrite;
  const bool is_refused = fault() == Fault::kRefused;
  const bool is_kept = exchange == target_ && IsLate(fault());
  const Gates gates{.request = fault() == Fault::kLostReply || (is_kept && late_write_sent_),
                    .reply = false};
  if (!gates.request && !is_kept) exchange->requests.clear();
  if (!exchange->client.IsOpen()) {
    // The client has given up, so a further equal read is a new call.
    if (!is_write && IsFailing()) stage_ = Stage::kOver;
    if (!is_kept) attempts_.erase(exchange);
    return gates;
  }
  outage_time_ = Now();
  if (fault() == Fault::kLostReply && !exchange->end) return gates;
  const bool is_lost = fault() == Fault::kLostReply || fault() == Fault::kLostRequest;
  if (is_lost && SequenceOf(*exchange).empty() && exchange->timeout_us != 0 &&
      exchange->timeout_us <= kAwaitedTimeoutUsMax) {
    return gates;
  }
  if (!options_.is_real_time) {
    exchange->Fail(!is_write    ? UnavailableAtOnce()
                   : is_refused ? RefusedAtOnce()
                                : OutcomeUnknownAtOnce());
    has_taken_shortcut_ = true;
  } else if (is_refused && is_write) {
    exchange->Fail(StatusOf(ApiError::kNoLeader));
  } else if (Now() >= exchange->began + kMemberRequestTimeout) {
    exchange->Fail(StatusOf(ApiError::kTimeout));
  } else {
    return gates;
  }
  if (!options_.is_real_time || Now() > target_->began + options_.wait_max) stage_ = Stage::kOver;
  if (!is_kept) attempts_.erase(exchange);
  return gates;
}

bool Injector::FollowsLateWrite(const Exchange& exchange) const {
  return has_begun() && fault() == Fault::kLate && IsProgram(exchange.role) &&
         exchange.request.access == Access::kWrite && !exchange.requests.empty();
}

bool Injector::SendLateWrite() {
  if (!has_begun() || !IsLate(fault())) return false;
  if (!late_write_sent_) {
    late_write_sent_ = Now();
    target_->call = options_.trace->AddEvent("the late write arrives: " + target_->request.text);
  }
  if (target_->end || (target_->requests.empty() && !target_->upstream)) return false;
  return !target_->request.may_block || Now() < *late_write_sent_ + kBlockedWriteWait;
}

bool Injector::HasGivenUp() const {
  return is_acknowledged_ ||
         std::ranges::none_of(attempts_, [](const auto& each) { return each->client.IsOpen(); });
}

void Injector::Compact(int64_t revision) {
  compacted_revision_ = revision;
  EndWatch(target_);
}

void Injector::Resume() {
  if (fault() == Fault::kPause)
    target_->call = options_.trace->AddEvent("the pause ends: " + target_->request.text);
  if (fault() == Fault::kPauseAfter) options_.trace->AddEvent("the pause ends");
  stage_ = fault() == Fault::kStaleWatch ? Stage::kHoldingEvents : Stage::kOver;
  attempts_.clear();
}

void Injector::ReleaseEvents() {
  if (!holds_events()) return;
  stage_ = Stage::kOver;
  options_.trace->AddEvent("the watches get their events");
}

void Injector::Finish() {
  ReleaseEvents();
  stage_ = Stage::kOver;
}

}  // namespace keel::jepsen::explore
