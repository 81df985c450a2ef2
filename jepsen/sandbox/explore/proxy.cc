#include "jepsen/sandbox/explore/proxy.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <array>
#include <utility>

#include "api/errors/errors.h"
#include "api/etcdserverpb/auth.pb.h"
#include "api/etcdserverpb/cluster.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "api/grpc/health/v1/health.pb.h"
#include "api/keel/admin.pb.h"
#include "api/keel/history.pb.h"
#include "api/keel/kv.pb.h"
#include "api/keel/releases.pb.h"
#include "api/keel/session.pb.h"
#include "api/v3electionpb/v3election.pb.h"
#include "api/v3lockpb/v3lock.pb.h"
#include "jepsen/cluster/pages.h"
#include "net/services/http_gateway.h"
#include "net/transport/server.h"

namespace keel::jepsen::explore {
namespace {

using google::protobuf::MethodDescriptor;

// The member enforces its own, smaller limit.
constexpr size_t kProxyMessageBytesMax = size_t{64} << 20;
constexpr uint64_t kPageTimeoutUs = 10'000'000;

// Returns the methods that applications use. One message stands for each .proto file.
template <class... Messages>
std::vector<const MethodDescriptor*> MethodsBeside() {
  std::vector<const MethodDescriptor*> methods;
  for (const auto* const file : {Messages::descriptor()->file()...}) {
    for (int at = 0; at < file->service_count(); at++) {
      const auto* const service = file->service(at);
      for (int each = 0; each < service->method_count(); each++) {
        methods.push_back(service->method(each));
      }
    }
  }
  return methods;
}

std::vector<const MethodDescriptor*> ListMethods() {
  namespace etcd = etcdserverpb;
  return MethodsBeside<etcd::RangeRequest, etcd::WatchRequest, etcd::LeaseGrantRequest,
                       etcd::MemberListRequest, etcd::StatusRequest, etcd::AuthenticateRequest,
                       v3lockpb::LockRequest, v3electionpb::CampaignRequest, api::TxnRequest,
                       api::CreateTableRequest, api::OpenRequest, api::ChangesRequest,
                       api::ReleaseStepRequest, api::ListSettingsRequest,
                       grpc::health::v1::HealthCheckRequest>();
}

// The other fields describe the client's connection, and not its call.
net::Metadata CopyMetadata(const net::Metadata& received) {
  net::Metadata copy;
  for (size_t at = 0; at < received.size(); at++) {
    const std::string_view name = received[at].name;
    if (name.starts_with("keel-") || name == "token" || name == "authorization" ||
        name == "hasleader" || name == "client-api-version") {
      copy.Add(received[at]);
    }
  }
  return copy;
}

// Otherwise a library would learn the member's own address, and go around the proxy.
void ReplaceClientUrls(const std::string& endpoint, std::string* reply) {
  etcdserverpb::MemberListResponse list;
  if (!list.ParseFromString(*reply)) return;
  for (etcdserverpb::Member& member : *list.mutable_members()) {
    member.clear_clienturls();
    member.add_clienturls("http://" + endpoint);
  }
  *reply = list.SerializeAsString();
}

Status MakeFinalError(Code code, std::string_view message, ErrorEffect effect) {
  return WithDetails(
      {code, std::string(message)},
      {.kind = ErrorKind::kUnavailable, .retry = ErrorRetry::kNever, .effect = effect});
}

}  // namespace

Status OutcomeUnknownAtOnce() {
  return MakeFinalError(Code::kUnavailable, "etcdserver: request timed out", ErrorEffect::kMaybe);
}

Status RefusedAtOnce() {
  return MakeFinalError(Code::kUnavailable, "etcdserver: no leader",
                        ErrorEffect::kNotByThisAttempt);
}

// etcd sends this when its own deadline passes. After UNAVAILABLE, its clients would read again.
Status UnavailableAtOnce() {
  return MakeFinalError(Code::kUnknown, "context deadline exceeded",
                        ErrorEffect::kNotByThisAttempt);
}

// The members are in the order that their owners need for their destruction.
struct Proxy::Port {
  net::MethodTable methods;
  net::HttpTable pages;
  std::unique_ptr<net::Server> server;
  std::optional<net::HttpGateway> gateway;
  std::string endpoint;
};

class Proxy::FromClient final : public net::CallHandler {
 public:
  FromClient(Proxy* proxy, ExchangePtr exchange) : proxy_(proxy), exchange_(std::move(exchange)) {}

  net::Flow OnMessage(std::string_view message) override {
    Exchange& exchange = *exchange_;
    exchange.request_bytes = exchange.requests.emplace_back(message);
    exchange.request = ReadRequest(exchange.path, exchange.request_bytes);
    exchange.has_all_requests = !exchange.has_request_stream;
    if (!proxy_->cut_off_.contains(exchange.role)) proxy_->gatekeeper_->OnRequest(exchange_);
    proxy_->PumpSoon();
    return net::Flow::kPause;
  }
  void OnHalfClose() override {
    exchange_->has_all_requests = true;
    proxy_->PumpSoon();
  }
  void OnWritable() override { proxy_->PumpSoon(); }

 private:
  Proxy* const proxy_;
  const ExchangePtr exchange_;
};

// The member's channel outlives the proxy.
class Proxy::FromMember final : public net::CallObserver {
 public:
  FromMember(Proxy* proxy, ExchangePtr exchange)
      : proxy_(proxy), alive_(proxy->alive_.Watch()), exchange_(std::move(exchange)) {}

  net::Flow OnMessage(std::string_view message) override {
    if (alive_.expired()) return net::Flow::kMore;
    std::string& reply = exchange_->replies.emplace_back(message);
    if (exchange_->path == "/etcdserverpb.Cluster/MemberList") {
      ReplaceClientUrls(proxy_->ports_.at(exchange_->role)->endpoint, &reply);
    }
    proxy_->gatekeeper_->OnReply(exchange_);
    proxy_->PumpSoon();
    // The end of a write must arrive even if its only reply never passes.
    const bool pauses = !exchange_->replies.empty() && exchange_->request.access != Access::kWrite;
    return pauses ? net::Flow::kPause : net::Flow::kMore;
  }
  void OnDone(const Status& status, const net::Metadata& /*trailers*/) override {
    if (alive_.expired()) return;
    exchange_->end = status;
    proxy_->gatekeeper_->OnEnd(exchange_);
    proxy_->PumpSoon();
  }

 private:
  Proxy* const proxy_;
  const std::weak_ptr<const void> alive_;
  const ExchangePtr exchange_;
};

Proxy::Proxy(net::EventLoop* loop, Member* member, Gatekeeper* gatekeeper)
    : loop_(loop), member_(member), gatekeeper_(gatekeeper) {}

Proxy::~Proxy() = default;

Result<std::string> Proxy::EndpointOf(Role role) {
  if (ports_.contains(role)) return ports_[role]->endpoint;
  auto port = std::make_unique<Port>();
  for (const MethodDescriptor* const method : ListMethods()) {
    const std::string path = "/" + method->service()->full_name() + "/" + method->name();
    port->methods.AddStreaming(path, [=, this](net::ServerCall call, const net::CallContext& of) {
      return Begin(
          {.role = role,
           .path = path,
           .metadata = CopyMetadata(of.metadata),
           .has_request_stream = method->client_streaming(),
           .timeout_us = of.deadline_us - std::min(of.deadline_us, loop_->clock().MonotonicUs()),
           .client = call});
    });
  }
  // Clients of the JSON gateway find its version there.
  for (const std::string path : {"/version", "/health"}) {
    port->pages.Add({.method = "GET", .path = path}, [=, this](net::HttpCall call, const auto&) {
      const auto page = FetchPage(member_->address(), path, kPageTimeoutUs).get();
      call.Respond({.status = page ? 200 : 503,
                    .content_type = "application/json",
                    .body = page.value_or("")});
    });
  }
  port->gateway.emplace(net::HttpGateway::Options{
      .methods = &port->methods,
      .executor = loop_,
      .pool = loop_,
      .check_login = [](const auto&, bool, OnceCallback<Status> done) { done(Status()); },
      .message_bytes_max = kProxyMessageBytesMax});
  port->gateway->AddTo(&port->pages, net::HttpGateway::Form::kConnect);
  port->gateway->AddTo(&port->pages, net::HttpGateway::Form::kJson);
  net::ServerOptions options;
  options.session.grpc.message_bytes_max = kProxyMessageBytesMax;
  options.session.http1.body_bytes_max = kProxyMessageBytesMax;
  KEEL_ASSIGN_OR_RETURN(port->server,
                        net::Server::Start(loop_, options, {&port->methods, &port->pages}));
  port->endpoint = "127.0.0.1:" + std::to_string(port->server->address().port);
  return ports_.emplace(role, std::move(port)).first->second->endpoint;
}

std::unique_ptr<net::CallHandler> Proxy::Begin(Exchange exchange) {
  if (IsProgram(exchange.role)) member_->CopyLogin(exchange.metadata);
  exchanges_.push_back(std::make_shared<Exchange>(std::move(exchange)));
  return std::make_unique<FromClient>(this, exchanges_.back());
}

void Proxy::SetCutOff(Role role, bool is_cut_off) {
  cut_off_.erase(role);
  if (is_cut_off) cut_off_.insert(role);
  Pump();
}

void Proxy::PumpSoon() {
  if (std::exchange(is_pump_posted_, true)) return;
  loop_->Post(alive_.Guard([this] {
    is_pump_posted_ = false;
    Pump();
  }));
}

void Proxy::Pump() {
  for (const ExchangePtr& exchange : exchanges_) {
    const bool is_write = exchange->request.access == Access::kWrite;
    // A request that is on its way to the member is beyond the reach of a cut.
    if (cut_off_.contains(exchange->role) && exchange->client.IsOpen() &&
        !exchange->request_bytes.empty()) {
      exchange->requests.clear();
      exchange->Fail(is_write ? OutcomeUnknownAtOnce() : UnavailableAtOnce());
    }
    for (bool has_moved = true; has_moved;) {
      const Gatekeeper::Gates gates = gatekeeper_->Decide(exchange);
      has_moved = (gates.request && PassRequest(exchange)) || (gates.reply && PassReply(exchange));
    }
    if (exchange->client.IsOpen()) continue;
    if (!is_write) exchange->requests.clear();
    if (exchange->upstream && !exchange->end && (!is_write || exchange->request.may_block)) {
      member_->channel()->Cancel(*exchange->upstream);
    }
  }
  std::erase_if(exchanges_, [](const auto& exchange) {
    return !exchange->client.IsOpen() && exchange->requests.empty();
  });
}

bool Proxy::PassRequest(const ExchangePtr& exchange) {
  net::Channel* const channel = member_->channel();
  if (exchange->requests.empty()) {
    if (!exchange->upstream || !exchange->has_all_requests) return false;
    if (!std::exchange(exchange->has_closed_writes, true))
      channel->CloseWrites(*exchange->upstream);
    return false;
  }
  if (!exchange->upstream) {
    exchange->upstream = channel->Start({.path = exchange->path, .metadata = exchange->metadata},
                                        std::make_unique<FromMember>(this, exchange));
  }
  const Payload message = Payload::Of(std::string(exchange->requests.front()));
  if (channel->Write(*exchange->upstream, message) == net::WriteResult::kRefused) return false;
  exchange->requests.pop_front();
  exchange->client.ResumeReads();
  return true;
}

bool Proxy::PassReply(const ExchangePtr& exchange) {
  if (exchange->replies.empty()) {
    if (exchange->end && exchange->client.IsOpen()) exchange->client.Finish(*exchange->end);
    return false;
  }
  const Payload message = Payload::Of(std::string(exchange->replies.front()));
  if (exchange->client.Write(message) == net::WriteResult::kRefused) return false;
  exchange->replies.pop_front();
  if (exchange->replies.empty()) member_->channel()->ResumeReads(*exchange->upstream);
  return true;
}

bool Proxy::IsProgramWaiting() const {
  return std::ranges::any_of(exchanges_, [](const auto& each) {
    const bool is_open_stream = each->has_request_stream || each->path.ends_with("/Observe") ||
                                each->path.ends_with("/Watch");
    return IsProgram(each->role) && each->client.IsOpen() && !is_open_stream &&
           !each->request.may_block;
  });
}

}  // namespace keel::jepsen::explore
