#include "server/process/client_ports.h"

#include <algorithm>
#include <atomic>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "base/run_on.h"
#include "net/io/url.h"
#include "server/console/routes.h"
#include "server/log/debug_log.h"
#include "server/log/log.h"
#include "server/process/memory_accounts.h"

namespace keel::server {

namespace {

constexpr uint64_t kMessageOverheadBytes = uint64_t{512} << 10;
constexpr uint64_t kDrainGraceUs = 2'000'000;

server_api::ServiceOptions ServiceOptionsOf(const Config& config,
                                            const ClientPorts::Environment& environment) {
  TraceExporter* const traces = environment.traces;
  return {.max_request_bytes = config.request_bytes_max,
          .max_key_bytes = config.key_bytes_max,
          .max_txn_ops = config.txn_ops_max,
          .max_txn_read_bytes = config.txn_read_bytes_max,
          .watch_progress_interval_ms = config.watch_progress_interval_ms,
          .election_timeout_ms = config.election_ms,
          .quota_bytes = config.quota_bytes,
          .memory = config.limits.memory,
          .slow_request_ms = config.slow_request_ms,
          .jwt = config.jwt,
          .token_ttl_ms = config.token_ttl_ms,
          .bcrypt_cost = config.bcrypt_cost,
          .setting_flags = config.setting_flags,
          .has_archive_key = !config.archive_key_file.empty(),
          .try_archive = std::bind_front(&ArchiveProbe::Run, environment.archive_probe),
          .admission = config.admission,
          .rate_limits = config.rate_limits,
          .audit_rules = config.audit_rules,
          .audit = [audit = environment.audit](const std::string& line) { audit->Add(line); },
          .tracer = traces == nullptr ? nullptr : traces->tracer(),
          .cluster_token = config.token,
          .own_ca = config.has_own_ca() ? environment.tls : nullptr,
          .key_hash = config.peer_rules.own.hash,
          .vouchers = config.peer_rules.own.vouchers,
          .backup_keys = {.add = std::bind_front(&BackupKeys::Add, environment.backup_keys),
                          .lacks_current =
                              std::bind_front(&BackupKeys::LacksCurrent, environment.backup_keys)}};
}

}  // namespace

net::ServerOptions ClientServerOptionsOf(const Config& config,
                                         const std::shared_ptr<server_api::MemoryBudget>& budget) {
  net::ServerOptions options;
  net::GrpcServerOptions& grpc = options.session.grpc;
  grpc.http2.streams_max = static_cast<uint32_t>(config.streams_max);
  grpc.http2.ping_interval_min_us = config.keepalive.min_time_ms * 1000;
  grpc.http2.keepalive_interval_us = config.keepalive.interval_ms * 1000;
  grpc.http2.keepalive_timeout_us = config.keepalive.timeout_ms * 1000;
  grpc.http2.connection_queue_bytes_max = config.limits.memory.stream_queues_bytes;
  grpc.requests_bytes_max = config.limits.memory.announced_requests_bytes;
  grpc.answers_bytes_max = config.limits.memory.connection_bytes;
  // Each address has its own share, so that the clients of one address cannot use up the
  // connections of another.
  const size_t addresses = config.client_addresses.size() + config.http_addresses.size();
  options.connections_max = std::max<size_t>(config.limits.client_connections / addresses, 1);
  options.held_bytes_max = net::SizeLimit([budget, addresses] {
    return budget->LimitBytes(server_api::Account::kConnections) / addresses;
  });
  options.on_memory_change = std::bind_front(&server_api::MemoryBudget::CountConnections, budget);
  return options;
}

ClientPorts::ClientPorts(const Config& config, const Environment& environment)
    : config_(config), environment_(environment), failures_(environment.clock) {
  for (RoleThread& thread : environment.threads->clients) {
    ports_.emplace_back(thread.executor(), environment.clock);
  }
}

void ClientPorts::StartServices(const server_api::ConsoleSources& sources,
                                metrics::Metrics* metrics) {
  for (size_t thread = 0; thread < ports_.size(); ++thread) {
    ClientPort* const port = &ports_[thread];
    RunOn(port->loop, [&] {
      AddServices(thread);
      port->http.SetAccess(config_.web_access);
      AddConsole(sources, port);
      port->health = std::make_unique<metrics::Health>(
          metrics::Health::Environment{.node = environment_.node,
                                       .executor = port->loop,
                                       .reader = environment_.threads->metrics.executor(),
                                       .is_ready = environment_.is_ready});
      port->health->AddTo(&port->http);
      metrics->AddTo(&port->methods, port->loop);
      metrics->AddTo(&port->http, port->loop);
      AddGateway(port);
    });
  }
  memory_ = std::make_unique<server_api::MemoryMonitor>(MemoryMonitorOptionsOf(
      environment_.node, ports_.front().services.get(), environment_.threads->memory.executor()));
  memory_->Start();
}

void ClientPorts::AddServices(size_t thread) {
  RoleThreads* const threads = environment_.threads;
  ClientPort* const port = &ports_[thread];
  port->services = std::make_unique<server_api::Services>(
      ServiceOptionsOf(config_, environment_),
      server_api::Services::Environment{
          .node = environment_.node,
          .clock = environment_.clock,
          .client_thread = port->loop,
          .pool = threads->reads.executor(),
          .readers = ExecutorsOf(&threads->readers, thread),
          .scans = ExecutorsOf(&threads->scans, thread),
          .logins = threads->logins.executor(),
          .renewals = threads->renewals.executor(),
          .bulk = threads->bulk.executor(),
          .client_threads = ports_.size(),
          .log =
              [](const LogEvent& event) { KEEL_LOG(kWarning, event).Text("msg", "request stats"); },
          .sibling = ports_.front().services.get(),
          .is_ready = environment_.is_ready});
  port->services->Register(&port->methods);
  if (IsLogged(LogLevel::kDebug)) LogFailedCalls(&port->methods, &port->calls);
}

void ClientPorts::AddConsole(const server_api::ConsoleSources& sources, ClientPort* port) const {
  if (!config_.has_console || !config_.has_gateway) return console::AddDisabledRoute(&port->http);
  console::AddRoutes(&port->http);
  net::HttpAccess access = port->http.access();
  access.console_hosts = access.hosts;
  for (const std::string& url : config_.advertise_client_urls) {
    const Result<net::Address> address = net::ParseUrl(url);
    if (address.ok()) access.console_hosts->push_back(address->host);
  }
  port->http.SetAccess(std::move(access));
  port->services->RegisterConsole(sources, &port->methods);
}

void ClientPorts::AddGateway(ClientPort* port) const {
  port->gateway = std::make_unique<net::HttpGateway>(net::HttpGateway::Options{
      .methods = &port->methods,
      .executor = port->loop,
      .pool = environment_.threads->bulk.executor(),
      .check_login = std::bind_front(&server_api::Services::CheckLogin, port->services.get()),
      .message_bytes_max = net::SizeLimit([this] { return MessageBytesMax(); }),
      .counts = &port->calls});
  if (config_.has_gateway) port->gateway->AddTo(&port->http, net::HttpGateway::Form::kJson);
  // The Connect protocol is served wherever gRPC is.
  port->gateway->AddTo(config_.http_addresses.empty() ? &port->http : &port->connect_only,
                       net::HttpGateway::Form::kConnect);
}

Status ClientPorts::ListenForClients() {
  for (const net::Address& address : MergeTls(config_.client_addresses)) {
    KEEL_RETURN_IF_ERROR(ServeAddress(address, /*serves_grpc=*/true));
  }
  for (const net::Address& address : MergeTls(config_.http_addresses)) {
    KEEL_RETURN_IF_ERROR(ServeAddress(address, /*serves_grpc=*/false));
  }
  return {};
}

Status ClientPorts::ServeAddress(const net::Address& address, bool serves_grpc) {
  const bool serves_http = !serves_grpc || config_.http_addresses.empty();
  std::vector<net::EventLoop*> executors;
  for (const ClientPort& port : ports_) executors.push_back(port.loop);
  net::ServerOptions options = ServerOptions(address);
  options.group = std::make_shared<net::ServerGroup>(executors);
  // The first server listens, so it starts last.
  for (auto port = ports_.rbegin(); port != ports_.rend(); ++port) {
    options.session.grpc.counts = &port->calls;
    const net::Server::Tables tables{.methods = serves_grpc ? &port->methods : &no_methods_,
                                     .http = serves_http ? &port->http : &port->connect_only};
    const Status started = RunOn(port->loop, [&]() -> Status {
      KEEL_ASSIGN_OR_RETURN(auto server, net::Server::Start(port->loop, options, tables));
      port->servers.push_back(std::move(server));
      return {};
    });
    KEEL_RETURN_IF_ERROR(started);
  }
  return {};
}

// A gRPC message may be somewhat larger than max-request-bytes, because etcd allows that too.
size_t ClientPorts::MessageBytesMax() const {
  const auto view = environment_.node->view();
  return view->settings().NumberOr(kv::Setting::kMaxRequestBytes, config_.request_bytes_max) +
         kMessageOverheadBytes;
}

net::ServerOptions ClientPorts::ServerOptions(const net::Address& address) {
  net::ServerOptions options = ClientServerOptionsOf(config_, memory_->options().budget);
  options.address = address;
  options.session.grpc.message_bytes_max = net::SizeLimit([this] { return MessageBytesMax(); });
  // JSON has bytes as base64, which takes a third more.
  options.session.http1.body_bytes_max = net::SizeLimit([this] { return 2 * MessageBytesMax(); });
  if (IsLogged(LogLevel::kDebug)) LogConnections(&options);
  options.tls.contexts = environment_.tls;
  options.tls.on_failed = std::bind_front(&ConnectionFailures::OnTlsFailed, &failures_);
  options.tls.handshakes_max =
      std::clamp<size_t>(config_.limits.client_connections / 10, 10, 1'000);
  options.on_accept_failed = [this](const Status& why) { failures_.OnAcceptFailed(why); };
  options.on_cut = [this](std::string_view peer, const net::Session::CloseReason& close_reason) {
    failures_.OnCut(peer, close_reason);
  };
  return options;
}

Status ClientPorts::ListenForMetrics(metrics::Metrics* metrics) {
  const ClientPort& port = ports_.front();
  return RunOn(port.loop, [&]() -> Status {
    port.health->AddProbesTo(&metrics_pages_);
    metrics->AddTo(&metrics_pages_, port.loop);
    for (const net::Address& address : MergeTls(config_.metrics_addresses)) {
      net::ServerOptions options = ServerOptions(address);
      options.session.http1 = {};  // no page takes a large body
      options.connections_max = config_.limits.side_port_connections;
      options.held_bytes_max = config_.limits.memory.metrics_port_bytes;
      auto server = net::Server::Start(port.loop, std::move(options),
                                       {.methods = &no_methods_, .http = &metrics_pages_});
      if (!server.ok()) return server.status();
      metrics_servers_.push_back(std::move(*server));
    }
    return {};
  });
}

std::future<void> ClientPorts::Drain(bool is_member_removed) {
  const auto drained = std::make_shared<std::promise<void>>();
  // The count starts at 1, so that it reaches 0 only after all servers have been added.
  const auto left = std::make_shared<std::atomic<size_t>>(1);
  const auto count_down = [drained, left] {
    if (--*left == 0) drained->set_value();
  };
  std::future<void> future = drained->get_future();
  for (ClientPort& port : ports_) {
    RunOn(port.loop, [&] {
      if (is_member_removed) port.services->NoteRemoval();
      port.services->Stop();
      *left += port.servers.size();
      for (const auto& server : port.servers) server->Drain(kDrainGraceUs, count_down);
    });
  }
  count_down();
  return future;
}

void ClientPorts::Close() {
  for (ClientPort& port : ports_) {
    RunOn(port.loop, [&] {
      port.gateway.reset();
      port.servers.clear();
      if (&port == &ports_.front()) metrics_servers_.clear();
      port.loop->Stop();  // a late reply would use a server that is gone
    });
  }
}

void ClientPorts::ReleaseServices() {
  for (ClientPort& port : ports_) {
    port.health.reset();
    port.services.reset();
  }
}

uint64_t ClientPorts::CountSucceededCalls() const {
  uint64_t count = 0;
  for (const ClientPort& port : ports_) count += port.calls.succeeded();
  return count;
}

}  // namespace keel::server
