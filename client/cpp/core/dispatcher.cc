#include "client/cpp/core/dispatcher.h"

#include <algorithm>
#include <future>
#include <random>

#include "base/check.h"
#include "base/run_on.h"
#include "client/cpp/core/call.h"
#include "client/cpp/core/environment.h"
#include "net/transport/asio_channel.h"

namespace keel {

namespace {

uint64_t SeedOf(const Options& options) {
  if (options.seed != 0) return options.seed;
  std::random_device device;
  return (uint64_t{device()} << 32) | device();
}

Status AbandonedError() { return Cancelled("the worker was stopped before the cluster answered"); }

}  // namespace

Dispatcher::Dispatcher(Options options)
    : options_(FillFromEnvironment(std::move(options))),
      prng_(SeedOf(options_)),
      session_(std::max<size_t>(options_.writes_in_flight_max, 1)),
      login_(
          !options_.user.empty(),
          [this](std::function<void(Status, std::string)> done) { Authenticate(std::move(done)); }),
      hedging_({.delay_us_min = ToUs(options_.hedge_delay_min), .percent = options_.hedge_percent}),
      executor_(std::make_unique<net::EventLoop>(&clock_)),
      pool_({.options = &options_,
             .executor = executor_.get(),
             .clock = &clock_,
             .make_channel = [this](const std::string& name) { return MakeChannel(name); },
             .seed = prng_.Next()}),
      member_discovery_({.pool = &pool_,
                         .executor = executor_.get(),
                         .clock = &clock_,
                         .refresh_us = ToUs(options_.refresh_interval),
                         .connect_timeout_us = ToUs(options_.connect_timeout),
                         .operation_timeout_us = ToUs(options_.timeout),
                         .discover = options_.discover,
                         .picks_first = options_.balance == Balance::kPickFirst,
                         .has_credentials = !options_.user.empty() || options_.credentials,
                         .credentials = [this] { return Credentials(); },
                         .on_picked = [this](const Status& status) { OnMemberPicked(status); }}),
      silence_detector_({.pool = &pool_,
                         .hedging = &hedging_,
                         .executor = executor_.get(),
                         .clock = &clock_,
                         .enabled = ToUs(options_.hedge_delay_min) != 0,
                         .watch_probe_us = ToUs(options_.watch_probe_interval),
                         .credentials = [this] { return Credentials(); },
                         .check_calls = [this] { return CheckLateCalls(); },
                         .on_change = [this] { member_discovery_.RefreshSoon(); },
                         .on_refusal = [this](const Status& status) { OnProbeRefused(status); }}) {
  bad_options_ = pool_.AddSeeds();
  if (bad_options_.ok() && options_.tls.has_value()) bad_options_ = OpenTls();
  if (!options_.exactly_once) session_.OnUnsupported();
  if (options_.own_thread) thread_ = std::thread([this] { executor_->Run(); });
}

Dispatcher::~Dispatcher() {
  executor_->Stop();
  if (thread_.joinable()) thread_.join();
}

bool Dispatcher::Close() {
  KEEL_CHECK(!IsCurrent()) << "a Client must not be destroyed on its own I/O thread";
  // An operation of several calls needs some rounds to report its end. A callback that repeats its
  // call after every error would never end.
  constexpr int kRounds = 16;
  std::promise<void> closed;
  const std::future<void> end = closed.get_future();
  bool has_coroutines = false;
  executor_->Post([this, &has_coroutines, closed = std::move(closed)]() mutable {
    has_coroutines = pins_.of_coroutines.use_count() > 1;
    CloseAll();
    AfterRounds(kRounds, [this, closed = std::move(closed)]() mutable {
      if (!options_.own_thread) executor_->Stop();
      closed.set_value();
    });
  });
  if (options_.own_thread) end.wait();
  while (end.wait_for(Milliseconds(0)) != std::future_status::ready) executor_->Run();
  is_closed_ = true;
  return !has_coroutines && pins_.of_coroutines.use_count() == 1 &&
         pins_.of_objects.use_count() == 1;
}

const ClientObserver& Dispatcher::observer() const {
  static const auto* const kSilent = new ClientObserver{.on_log = [](const LogRecord&) {}};
  return is_closed_ ? *kSilent : options_.observer;
}

void Dispatcher::AfterRounds(int rounds, Task task) {
  if (rounds == 0) return task();
  executor_->Post(
      [=, this, task = std::move(task)]() mutable { AfterRounds(rounds - 1, std::move(task)); });
}

void Dispatcher::CloseAll() {
  TakeInbox();
  closing_ = true;
  silence_detector_.Stop();
  const Status closed = Cancelled("the client was closed");
  while (!calls_.empty()) Finish(calls_.begin()->second.get(), closed);
  OnMemberPicked(closed);
  pool_.CloseChannels();
}

Status Dispatcher::OpenTls() {
  TlsOptions tls = options_.tls.value_or(TlsOptions());
  tls.protocols = {"h2"};
  auto contexts = net::tls::ContextSource::Open(tls, [this](const Status& status,
                                                            const auto& /*context*/) {
    if (status.ok()) return;
    WriteLog(observer(), LogRecord::Level::kWarning, "keeping the previous certificates", status);
  });
  // NOT_FOUND for a missing file would look like the reply to a request.
  if (!contexts.ok()) return InvalidArgument(std::string(contexts.status().message()));
  tls_contexts_ = std::move(*contexts);
  tls_ = std::make_unique<net::tls::Client>(tls_contexts_.get());
  return {};
}

std::unique_ptr<net::Channel> Dispatcher::MakeChannel(const std::string& name) {
  const Result<net::Address> address = pool_.Parse(name);
  KEEL_CHECK(address.ok()) << "the pool contains an endpoint that cannot be parsed";
  net::AsioChannelOptions channel{.address = *address,
                                  .connect_timeout_us = ToUs(options_.connect_timeout),
                                  .backoff_us_max = 1'000'000,
                                  .seed = prng_.Next()};
  channel.grpc.authority = address->ToString();
  channel.grpc.user_agent = "libkeel";
  channel.grpc.message_bytes_max = options_.message_bytes_max;
  // operations_max already limits the operations; the channel also carries watches and the client's
  // own calls.
  channel.grpc.calls_max += options_.operations_max;
  channel.grpc.http2.keepalive_interval_us = ToUs(options_.keepalive_interval);
  channel.grpc.http2.keepalive_timeout_us = ToUs(options_.keepalive_timeout);
  if (address->tls != net::Address::Tls::kOff) {
    channel.grpc.scheme = "https";
    // Default options use no files, so they cannot fail.
    if (tls_ == nullptr) KEEL_CHECK(OpenTls().ok());
    channel.tls = tls_.get();
  }
  auto tcp = std::make_unique<net::AsioChannel>(executor_.get(), std::move(channel));
  if (options_.test_hooks == nullptr) return tcp;
  return options_.test_hooks->wrap_channel(name, executor_.get(), std::move(tcp));
}

net::Metadata Dispatcher::Credentials() const {
  net::Metadata metadata;
  metadata.Add({"keel-details", "true"});
  if (!login_.token().empty()) metadata.Add({"token", login_.token()});
  if (!options_.credentials) return metadata;
  try {
    for (const auto& [name, value] : options_.credentials()) metadata.Add({name, value});
  } catch (...) {
    internal::LogException(this, "Options::credentials");
  }
  return metadata;
}

// A client that only watches makes no call that would renew its token, and a member refuses a probe
// without asking its peers. If this login fails, only the next call tries again.
void Dispatcher::OnProbeRefused(const Status& status) {
  if (!login_.is_needed() && login_.IsRefusal(status)) login_.Await([](const Status& /*end*/) {});
}

// ---- any thread ----

bool Dispatcher::IsCurrent() const { return executor_->IsCurrent(); }

void Dispatcher::Post(Task task) {
  if (IsCurrent()) return std::move(task)();
  Defer(std::move(task));
}

void Dispatcher::Defer(Task task) {
  if (!process_.IsForked()) executor_->Post(std::move(task));
}

Operation Dispatcher::Submit(CallSpec spec) {
  if (process_.IsForked()) {
    spec.done(process_.Check());
    return {};
  }
  auto call = std::make_unique<Call>(std::move(spec));
  call->number = ++last_number_;
  call->begun_us = NowUs();
  if (call->spec.timeout_us != 0) call->deadline_us = call->begun_us + call->spec.timeout_us;
  Operation operation{.core = this, .number = call->number};
  if (!call->spec.by_client) {
    const size_t bytes = operations_bytes_ += call->request_bytes;
    call->refused =
        ++operations_ > options_.operations_max || bytes > options_.operations_bytes_max;
  }
  if (IsCurrent()) {
    Begin(std::move(call));
    return operation;
  }
  bool first = false;
  {
    const MutexLock lock(&inbox_mutex_);
    first = inbox_.empty();
    inbox_.push_back(std::move(call));
  }
  if (first) executor_->Post([this] { TakeInbox(); });
  return operation;
}

Operation Dispatcher::Pause(Milliseconds time, Done<Status> done) {
  auto report = [done = std::move(done)](const Result<std::string>& end) mutable {
    done(end.status());
  };
  return Submit(
      {.timeout_us = ToUs(time), .by_client = true, .is_pause = true, .done = std::move(report)});
}

void Dispatcher::TakeInbox() {
  std::vector<std::unique_ptr<Call>> calls;
  {
    const MutexLock lock(&inbox_mutex_);
    calls.swap(inbox_);
  }
  for (auto& call : calls) Begin(std::move(call));
}

void Dispatcher::Cancel(uint64_t number) {
  // The cancellation must run after the submission, which may still be in the inbox.
  Defer([this, number] {
    TakeInbox();
    const auto found = calls_.find(number);
    if (found == calls_.end()) return;
    Finish(found->second.get(), Cancelled("the operation was cancelled"));
  });
}

std::vector<Client::Endpoint> Dispatcher::Endpoints() {
  if (process_.IsForked()) return {};
  const auto list = [this] {
    std::vector<Client::Endpoint> all;
    for (const auto& endpoint : pool_.endpoints()) {
      all.push_back({.address = endpoint->name,
                     .member = endpoint->member,
                     .leader = endpoint.get() == pool_.leader(),
                     .learner = endpoint->learner,
                     .reachable = !endpoint->member.IsNone() && pool_.IsUp(*endpoint),
                     .latency = Milliseconds(endpoint->latency_us / 1000)});
    }
    return all;
  };
  if (IsCurrent() || !thread_.joinable()) return list();
  return RunOn(executor_.get(), list);
}

// ---- the executor ----

void Dispatcher::Begin(std::unique_ptr<Call> owned) {
  Call* const call = owned.get();
  calls_.emplace(call->number, std::move(owned));
  call->beginning = true;
  call->request = Payload::Of(std::move(call->spec.request));
  if (closing_) {
    Finish(call, Cancelled("the client was closed"));
    return;
  }
  if (call->spec.is_pause) {
    call->beginning = false;
    call->timer = executor_->PostAfter(call->spec.timeout_us, [this, call] { Finish(call, ""); });
    return;
  }
  if (!bad_options_.ok()) return Finish(call, bad_options_);
  if (call->IsAbandoned()) return Finish(call, AbandonedError());
  if (call->refused) {
    return Finish(call, ResourceExhausted(
                            "this client has too many operations or request bytes in flight: wait "
                            "for some, or raise Options::operations_max and operations_bytes_max"));
  }
  member_discovery_.OnUse();
  const uint64_t number = call->number;
  if (call->spec.retry == Retry::kOnce) {
    AssignSequence(call);
  } else {
    TryCall(call);
  }
  const auto found = calls_.find(number);
  if (found != calls_.end()) found->second->beginning = false;
}

void Dispatcher::EndAbandonedCalls() {
  std::vector<uint64_t> numbers;
  for (const auto& [number, call] : calls_) {
    if (call->IsAbandoned()) numbers.push_back(number);
  }
  for (const uint64_t number : numbers) {
    const auto found = calls_.find(number);
    if (found != calls_.end()) Fail(found->second.get(), AbandonedError());
  }
}

void Dispatcher::Report(const Call& call, const Result<std::string>& result) const {
  const CallSpec& spec = call.spec;
  const ClientObserver& current = observer();
  if (!current.on_call || spec.is_pause) return;
  ReportCall(current,
             {.method = spec.path.substr(spec.path.starts_with('/') ? 1 : 0),
              .traceparent = spec.traceparent,
              .status = result.status(),
              .latency = std::chrono::microseconds(NowUs() - call.begun_us),
              .retries = std::max(call.attempts, 1U) - 1,
              .is_conflict = result.ok() && spec.shows_conflict && spec.shows_conflict(*result)});
}

void Dispatcher::LogAttempt(const Call& call, const Attempt& attempt, const Status& failure) const {
  if (!observer().on_log) return;
  WriteLog(observer(), LogRecord::Level::kDebug,
           std::string(call.spec.path) + " has failed at " + attempt.endpoint->name, failure);
}

uint64_t Dispatcher::BackoffUs(uint32_t attempt) {
  const uint64_t longest_us = ToUs(options_.backoff_max);
  const uint64_t wait_us = std::min(longest_us, std::max<uint64_t>(1000, ToUs(options_.backoff_min))
                                                    << std::min(attempt, 16U));
  return prng_.Between(wait_us / 2, wait_us);
}

Stream Dispatcher::OpenStream(const std::string& path, const Route& route,
                              const EndpointPool::Endpoint* not_this,
                              const std::vector<std::pair<std::string, std::string>>& metadata,
                              std::unique_ptr<net::CallObserver> observer) {
  if (closing_ || !bad_options_.ok()) return {};
  member_discovery_.OnUse();
  Stream stream{.endpoint = pool_.Pick(route, not_this)};
  if (stream.endpoint == nullptr) {
    member_discovery_.RefreshSoon();
    return {};
  }
  net::CallOptions call{.path = path, .metadata = Credentials()};
  for (const auto& [name, value] : metadata) call.metadata.Add({name, value});
  stream.channel = pool_.ChannelOf(stream.endpoint);
  stream.is_last_resort = pool_.IsLastResort(*stream.endpoint);
  stream.call = member_discovery_.StartCall(route, stream.endpoint, stream.channel, std::move(call),
                                            std::move(observer));
  return stream;
}

void Dispatcher::OnStreamEnd(EndpointPool::Endpoint* endpoint, const Status& status,
                             bool never_sent) {
  if (closing_) return;
  endpoint->refuses_tls = IsTlsRefusal(status);
  const bool has_passed = AdvisesRetry(status, ErrorRetry::kAtOtherAddress);
  if (has_passed) endpoint->verified = false;
  if (never_sent || has_passed) pool_.OnUnreachable(endpoint);
  if (AdvisesRetry(status, ErrorRetry::kAtOtherCluster)) member_discovery_.OnFenced(endpoint);
  if (!status.ok() && IsReplyOfMember(status)) pool_.OnContact();
  (void)login_.IsRefusal(status);
  if (status.code() != Code::kUnavailable) return;
  pool_.ForgetFirstIf(endpoint);
  member_discovery_.RefreshSoon();
}

void Dispatcher::AwaitMember(std::function<void(const Status&)> then) {
  waiting_for_member_.push_back(std::move(then));
  member_discovery_.PickFirst();
}

void Dispatcher::OnMemberPicked(const Status& status) {
  for (const auto& then : std::exchange(waiting_for_member_, {})) then(status);
}

}  // namespace keel
