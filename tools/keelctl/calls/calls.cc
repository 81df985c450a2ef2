#include "tools/keelctl/calls/calls.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <thread>

#include "api/errors/list.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "base/mutex.h"
#include "client/cpp/core/outcome.h"
#include "client/cpp/core/raw.h"
#include "net/io/url.h"
#include "net/transport/grpc_wire.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// How often a waiting call checks whether the user has interrupted the command.
constexpr std::chrono::milliseconds kInterruptPollInterval(20);
constexpr std::chrono::milliseconds kLeaderPollInterval(100);

keel::Target TargetAt(const std::string& endpoint) {
  return endpoint.empty() ? keel::Target::Any() : keel::Target::At(endpoint);
}

bool IsRead(std::string_view path, std::string_view request) {
  constexpr std::array kReads = {
      method::kRange,        method::kListTables,   method::kVerifyTable, method::kLeaseTimeToLive,
      method::kLeaseLeases,  method::kMemberList,   method::kStatus,      method::kHashKv,
      method::kListSettings, method::kClusterToken, method::kMetrics,     method::kStandbyStatus,
      method::kGetCa,        method::kListTokens,   method::kAuthStatus,  method::kUserGet,
      method::kUserList,     method::kRoleGet,      method::kRoleList};
  // An empty request lists the alarms.
  return std::ranges::count(kReads, path) != 0 || (path == method::kAlarm && request.empty());
}

Status WithoutUnknownOutcome(const Status& status) {
  return keel::IsOutcomeUnknown(status) ? DetailsOf(status).cause : status;
}

}  // namespace

Result<net::Address> ParseEndpoint(const std::string& endpoint, net::Address::Tls default_tls) {
  auto address = net::ParseUrl(
      endpoint, {.scheme_optional = true, .default_tls = default_tls, .allows_unix = false});
  if (address.ok()) return address;
  return WithKind(address.status().WithContext("endpoint"), ErrorKind::kInvalidArgument,
                  kBadEndpoint);
}

keel::Options ToClientOptions(const CallsOptions& options) {
  keel::Options out;
  out.endpoints = options.endpoints;
  out.tls = options.tls;
  out.user = options.user;
  out.password = options.password;
  out.timeout = ToMilliseconds(options.command_timeout_us);
  out.connect_timeout = ToMilliseconds(options.dial_timeout_us);
  // The user's --command-timeout also says how long to wait for a cluster that is starting.
  out.first_contact_timeout = keel::Milliseconds(0);
  out.keepalive_interval = ToMilliseconds(options.keepalive_us);
  out.keepalive_timeout = ToMilliseconds(options.keepalive_timeout_us);
  // The advertised addresses of the members may be unreachable from this machine.
  out.discover = false;
  out.avoid_fenced = options.avoid_fenced;
  return out;
}

std::unique_ptr<keel::Client> MakeClientWithSession(const CallsOptions& options) {
  keel::Options out = ToClientOptions(options);
  out.balance = keel::Balance::kPickFirst;
  const interrupt::BlockedSignals blocked;
  return std::make_unique<keel::Client>(std::move(out));
}

Calls::Calls(CallsOptions options) : options_(std::move(options)) {
  SetEndpoints(options_.endpoints);
}
Calls::~Calls() = default;

void Calls::SetEndpoints(std::vector<std::string> endpoints) {
  options_.endpoints = std::move(endpoints);
  keel::Options out = ToClientOptions(options_);
  out.balance = keel::Balance::kPickFirst;
  out.exactly_once = options_.exactly_once;
  const interrupt::BlockedSignals blocked;
  client_ = std::make_unique<keel::Client>(std::move(out));
}

Status Calls::CheckSettings() const {
  if (options_.endpoints.empty()) return InvalidArgument("no endpoint is given");
  for (const std::string& endpoint : options_.endpoints) {
    KEEL_RETURN_IF_ERROR(ParseEndpoint(endpoint).status());
  }
  return client_->status();
}

void Calls::Start(const std::string& endpoint, std::string_view method, std::string request,
                  const Limits& limits, std::function<void(Result<std::string>)> done) {
  keel::RawOptions options{
      .target = TargetAt(endpoint),
      .retry = limits.is_idempotent ? keel::Retry::kIdempotent : keel::Retry::kUnsent,
      .timeout = ToMilliseconds(limits.timeout_us.value_or(options_.command_timeout_us))};
  if (options_.exactly_once && method == method::kKeelTxn) options.retry = keel::Retry::kOnce;
  if (limits.is_read || method == method::kDescribeRelease) options.retry = keel::Retry::kRead;
  // With Retry::kRead, these would wait for their timeout if no endpoint can be reached.
  if (IsRead(method, request)) {
    done = [done = std::move(done)](Result<std::string> reply) {
      done(reply.ok() ? std::move(reply) : WithoutUnknownOutcome(reply.status()));
    };
  }
  // After a crash, a member describes itself only to those who know that its state may be old.
  if (method == method::kStatus || method == method::kMemberList) {
    options.metadata.emplace_back("keel-old-state", "true");
  }
  if (!options_.note.empty())
    options.metadata.emplace_back("keel-note", net::PercentEncode(options_.note));
  keel::StartRaw(*client_, std::string(method), std::move(request), options, std::move(done));
}

Result<std::string> Calls::Await(const std::string& endpoint, std::string_view method,
                                 const Message& request, const Limits& limits) {
  struct Shared {
    Mutex mutex;
    ConditionVariable changed;
    std::optional<Result<std::string>> answer KEEL_GUARDED_BY(mutex);
  };
  // The signal may have cut off the input from which the request was made.
  if (!limits.uninterruptible && interrupt::StopRequested()) return Cancelled("interrupted");
  auto shared = std::make_shared<Shared>();
  Start(endpoint, method, request.SerializeAsString(), limits,
        [shared](Result<std::string> answer) {
          const MutexLock lock(&shared->mutex);
          shared->answer = std::move(answer);
          shared->changed.NotifyOne();
        });
  const MutexLock lock(&shared->mutex);
  while (!shared->answer.has_value()) {
    if (!limits.uninterruptible && interrupt::StopRequested()) return Cancelled("interrupted");
    shared->changed.WaitUntil(&shared->mutex, ConditionVariable::After(kInterruptPollInterval));
  }
  return *std::move(shared->answer);
}

Status Calls::Call(const std::string& endpoint, std::string_view method, const Message& request,
                   Message* answer, const Limits& limits) {
  KEEL_RETURN_IF_ERROR(CheckSettings());
  const auto bytes = Await(endpoint, method, request, limits);
  if (method == method::kKeelTxn && bytes.status().code() == Code::kUnimplemented) {
    return bytes.status().WithMessage(
        "the server is etcd, which has neither counters nor keys with a TTL: use a txn that "
        "compares the old value, or a lease");
  }
  if (!bytes.ok()) return bytes.status();
  return answer->ParseFromString(*bytes) ? Status() : Internal("the answer cannot be read");
}

Result<std::unique_ptr<keel::RawStream>> Calls::Open(std::string_view method,
                                                     const Metadata& metadata) {
  KEEL_RETURN_IF_ERROR(CheckSettings());
  return std::make_unique<keel::RawStream>(
      *client_, std::string(method),
      keel::RawOptions{.timeout = keel::Milliseconds(0), .metadata = metadata});
}

Status Calls::AwaitLeader() {
  const auto deadline =
      std::chrono::steady_clock::now() + std::chrono::microseconds(options_.command_timeout_us);
  while (true) {
    const auto answer =
        Any<etcdserverpb::StatusResponse>(method::kStatus, etcdserverpb::StatusRequest());
    if (!answer.ok()) return answer.status();
    if (answer->leader() != 0) return {};
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    if (std::chrono::steady_clock::now() >= deadline) return StatusOf(ApiError::kNoLeader);
    std::this_thread::sleep_for(kLeaderPollInterval);
  }
}

ReadOutcome ReadNext(keel::RawStream* stream, google::protobuf::MessageLite* message,
                     uint64_t timeout_us) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::microseconds(timeout_us);
  while (!stream->WaitUntilReadable(kInterruptPollInterval)) {
    if (interrupt::StopRequested()) return ReadOutcome::kInterrupted;
    if (timeout_us != 0 && std::chrono::steady_clock::now() >= deadline) {
      return ReadOutcome::kTimeout;
    }
  }
  return stream->Read(message) ? ReadOutcome::kMessage : ReadOutcome::kEnded;
}

bool NeverSent(const Status& status) { return keel::IsUnreachable(status); }

std::string DescribeFailure(const Status& status) {
  if (status.code() == Code::kDeadlineExceeded) return "context deadline exceeded";
  // Scripts for etcdctl may compare this line, so it does without the server's explanation.
  if (HasReason(status, ApiError::kLeaseNotFound))
    return std::string(StatusOf(ApiError::kLeaseNotFound).message());
  std::string words(status.message());
  std::replace(words.begin(), words.end(), '\n', ' ');
  if (status.code() == Code::kUnimplemented) {
    return "the server does not support this request" + (words.empty() ? "" : " (" + words + ")");
  }
  if (words.empty()) return std::string(CodeName(status.code()));
  return words;
}

Status DescribeWithContext(const Status& status, const std::string& context) {
  return status.WithMessage(context + ": " + DescribeFailure(status));
}

}  // namespace keel::ctl
