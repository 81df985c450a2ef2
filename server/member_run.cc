// Runs a member after its start, and stops it.

#include <algorithm>
#include <atomic>
#include <future>
#include <optional>
#include <random>
#include <utility>

#include "net/io/unix_socket.h"
#include "server/file_limit.h"
#include "server/member.h"
#include "server/observe/log.h"
#include "server/telemetry/debug_log.h"

namespace keel::server {

namespace {

// Enough for Prometheus and a few health probes.
constexpr size_t kMetricsConnectionsMax = 64;
// How much larger a log entry can be than the request in it.
constexpr uint64_t kEntryOverheadBytesMax = uint64_t{64} << 10;
constexpr uint64_t kMessageOverheadBytes = uint64_t{512} << 10;
constexpr uint64_t kDrainGraceUs = 2'000'000;
constexpr uint64_t kReadyRetryUs = 100'000;
constexpr auto kStopTimeout = std::chrono::seconds(20);

server_api::ServiceOptions ServiceOptionsOf(const Config& config, AuditFile* audit,
                                            TraceExporter* traces) {
  return {.max_request_bytes = config.request_bytes_max,
          .max_txn_ops = config.txn_ops_max,
          .max_txn_read_bytes = config.txn_read_bytes_max,
          .watch_progress_interval_ms = config.watch_progress_interval_ms,
          .election_timeout_ms = config.election_ms,
          .quota_bytes = config.quota_bytes,
          .slow_request_ms = config.slow_request_ms,
          .jwt = config.jwt,
          .token_ttl_ms = config.token_ttl_ms,
          .bcrypt_cost = config.bcrypt_cost,
          .admission = config.admission,
          .rate_limits = config.rate_limits,
          .audit_rules = config.audit_rules,
          .audit = [audit](const std::string& line) { audit->Add(line); },
          .tracer = traces == nullptr ? nullptr : traces->tracer(),
          .cluster_token = config.token};
}

// Returns whether this member is new and has not claimed its id yet, or waits to become a voter.
bool IsJoining(const node::NodeStatus& status) {
  const node::MemberInfo* info = status.membership->Find(status.id);
  const raft::Member* self = status.config == nullptr ? nullptr : status.config->Find(status.id);
  return info == nullptr || info->name.empty() || self == nullptr || self->promote_when_caught_up;
}

}  // namespace

node::NodeOptions Member::NodeOptions() const {
  node::NodeOptions options;
  options.directory = config_.data_dir;
  options.release = config_.release;
  options.raft.heartbeat_ms = config_.heartbeat_ms;
  options.raft.election_timeout_ms = config_.election_ms;
  options.raft.campaigns_at_start = true;
  // This limit is the same on all members, whatever their --max-request-bytes, because any of them
  // may become the leader.
  options.raft.entry_bytes_max = kRequestBytesMax + kEntryOverheadBytesMax;
  options.seed = clock_.WallUs();
  options.key_cache_bytes_max = std::min<uint64_t>(options.key_cache_bytes_max, MemoryBytes() / 8);
  std::random_device device;
  for (uint64_t& half : options.key_cache_secret) half = uint64_t{device()} << 32 | device();
  options.reconfig = {.strict = config_.strict_reconfig, .learners_max = config_.learners_max};
  options.force_new_cluster = config_.force_new_cluster;
  options.void_entry = config_.void_entry;
  options.slow_apply_ms = config_.slow_apply_ms;
  options.log_kept_bytes_max = config_.log_kept_bytes;
  if (!config_.archive.empty()) options.archive_hold_bytes_max = config_.archive_hold_bytes;
  LimitLog(&options);
  options.log_kept_bytes_min = std::min(options.log_kept_bytes_min, options.log_kept_bytes_max);
  return options;
}

net::ServerOptions Member::ServerOptions(const net::Address& address) {
  net::ServerOptions options;
  options.address = address;
  net::GrpcServerOptions& grpc = options.session.grpc;
  // As in etcd, gRPC's overhead is allowed in addition to the largest request.
  grpc.message_bytes_max = config_.request_bytes_max + kMessageOverheadBytes;
  // JSON has bytes as base64, which takes a third more.
  options.session.http1.body_bytes_max = 2 * grpc.message_bytes_max;
  grpc.http2.streams_max = static_cast<uint32_t>(config_.streams_max);
  grpc.http2.ping_interval_min_us = config_.keepalive_min_time_ms * 1000;
  grpc.http2.keepalive_interval_us = config_.keepalive_interval_ms * 1000;
  grpc.http2.keepalive_timeout_us = config_.keepalive_timeout_ms * 1000;
  // Each address has its own share, so that the clients of one address cannot use up the
  // connections of another.
  options.connections_max = std::max<size_t>(
      config_.connections_max / (config_.client_addresses.size() + config_.http_addresses.size()),
      1);
  options.held_bytes_max = std::min(config_.buffered_bytes_max, MemoryBytes() / 2) /
                           (config_.client_addresses.size() + config_.http_addresses.size());
  if (IsLogged(LogLevel::kDebug)) LogConnections(&options);
  options.tls = ClientTls();
  options.tls.handshakes_max = std::clamp<size_t>(config_.connections_max / 10, 10, 1'000);
  options.on_accept_failed = [this](const Status& why) { OnAcceptFailed(why); };
  options.on_cut = [this](std::string_view peer, const net::Session::Cut& cut) {
    OnCut(peer, cut);
  };
  return options;
}

net::tls::AcceptorOptions Member::ClientTls() {
  return {.contexts = tls_->clients(),
          .on_failed = [this](std::string_view peer, const Status& why) {
            const std::lock_guard lock(failures_mutex_);
            ++tls_failure_count_;
            const std::optional<uint64_t> left_out = tls_failures_.Allow(clock_.MonotonicUs());
            if (!left_out.has_value()) return;
            KEEL_LOG(kWarning, "client_tls_failed")
                .Word("peer", peer)
                .Text("reason", why.message())
                .Number("omitted", *left_out);
          }};
}

void Member::OnAcceptFailed(const Status& why) {
  const std::lock_guard lock(failures_mutex_);
  const std::optional<uint64_t> left_out = accept_failures_.Allow(clock_.MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kWarning, "accept_failed").Text("reason", why.message()).Number("omitted", *left_out);
}

void Member::OnCut(std::string_view peer, const net::Session::Cut& cut) {
  const std::lock_guard lock(failures_mutex_);
  ++cuts_[cut.word];
  const std::optional<uint64_t> left_out = cut_log_throttle_.Allow(clock_.MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kWarning, "client_cut")
      .Word("peer", peer)
      .Word("reason", cut.word)
      .Text("detail", cut.detail)
      .Number("omitted", *left_out);
}

node::MemberInfo Member::Self() const {
  return {.name = config_.name,
          .peer_urls = config_.initial_advertise_peer_urls,
          .client_urls = config_.advertise_client_urls};
}

std::string Member::DescribeSelf() const {
  if (std::optional<node::MemberDescription> description = self_description_.description) {
    description->report = EncodeReport();
    return node::EncodeMemberDescription(*description);
  }
  if (self_description_.bootstrap != nullptr)
    return node::EncodeMemberDescription(self_description_.bootstrap->DescribeSelf());
  return {};
}

void Member::OnMembers(std::shared_ptr<const node::Membership> members,
                       std::shared_ptr<const raft::Config> config) {
  // There is nothing to report if the member stops during its start because its name was refused.
  if (config == nullptr || members == nullptr || !self_description_.description.has_value()) return;
  node::MemberDescription& description = *self_description_.description;
  // New members must not find themselves in an entry that is not committed.
  const std::shared_ptr<const node::Membership> applied = node_->status().membership;
  std::string encoded = config->Encode(applied->Encode());
  if (encoded != description.config) {
    KEEL_LOG(kInfo, "members")
        .Number("count", applied->members().size())
        .Text("config", config->ToString())
        .Number("cluster_version", applied->version().number);
  }
  description.config = std::move(encoded);
  transport_->SetMembers(std::move(members), std::move(config));
}

void Member::RunNode() {
  RunOn(threads_->core.executor(), [this] {
    self_description_.description = node::DescribeMember(record_, Self(), config_.release);
    transport_->Join({.member = record_.member,
                      .cluster_id = record_.cluster_id,
                      .boot = boot_,
                      .version_max = config_.release.version_max},
                     node_.get());
  });
  node_->Start();
  publisher_ = std::make_unique<node::Publisher>(node::Publisher::Options{
      .node = node_.get(), .role = threads_->core.executor(), .self = Self(), .on_taken = [this] {
        Fail(FailedPrecondition(
            "another process has already claimed this member's id: the data directory " +
            config_.data_dir +
            " is a copy, or was lost and created again; run `keelctl member replace`, or remove "
            "the member and add it again with etcdctl"));
      }});
  publisher_->Start();
}

Status Member::StartClients() {
  KEEL_RETURN_IF_ERROR(tls_->OpenSelfSigned());
  tls_->Watch(threads_->pool.executor());
  for (RoleThread& thread : threads_->clients) ports_.emplace_back(thread.executor(), &clock_);
  CreateMetrics();
  for (size_t i = 0; i < ports_.size(); ++i) RunOn(ports_[i].loop, [&] { StartServices(i); });
  RunOn(ports_.front().loop, [this] { StartTasks(); });
  KEEL_RETURN_IF_ERROR(StartServers().WithContext("--listen-client-urls"));
  KEEL_RETURN_IF_ERROR(StartMetrics());
  for (const auto* const urls : {&config_.listen_client_urls, &config_.listen_client_http_urls}) {
    for (const std::string& url : *urls) KEEL_LOG(kInfo, "serving_clients").Word("url", url);
  }
  LogWhenReady();
  return {};
}

void Member::StartServices(size_t thread) {
  ClientPort* const port = &ports_[thread];
  port->services = std::make_unique<server_api::Services>(
      ServiceOptionsOf(config_, audit_.get(), traces_.get()),
      server_api::Services::Environment{
          .node = node_.get(),
          .clock = &clock_,
          .client_thread = port->loop,
          .pool = threads_->reads.executor(),
          .scans = threads_->ScanExecutors(thread),
          .logins = threads_->logins.executor(),
          .renewals = threads_->renewals.executor(),
          .schema_checks = threads_->schemas.executor(),
          .bulk = threads_->bulk.executor(),
          .client_threads = ports_.size(),
          .log =
              [](const LogEvent& event) { KEEL_LOG(kWarning, event).Text("msg", "request stats"); },
          .sibling = ports_.front().services.get()});
  port->services->Register(&port->methods);
  if (IsLogged(LogLevel::kDebug)) LogFailedCalls(&port->methods, &port->calls);
  port->http.SetAccess(config_.web_access);
  StartConsole(port);
  if (config_.has_gateway) {
    port->gateway = std::make_unique<net::JsonGateway>(net::JsonGateway::Options{
        .methods = &port->methods,
        .executor = port->loop,
        .pool = threads_->bulk.executor(),
        .clock = &clock_,
        .message_bytes_max = config_.request_bytes_max + kMessageOverheadBytes,
        .counts = &port->calls});
    port->gateway->AddTo(&port->http);
  }
  port->health = std::make_unique<admin::Health>(
      admin::Health::Environment{.node = node_.get(), .executor = port->loop});
  port->health->AddTo(&port->http);
  metrics_->AddTo(&port->methods, port->loop);
  metrics_->AddTo(&port->http, port->loop);
}

void Member::StartTasks() {
  net::EventLoop* const client = ports_.front().loop;
  StartSampler();
  auto_compaction_ = std::make_unique<AutoCompaction>(
      CompactionPlan::Options{.mode = config_.compaction_mode,
                              .retention_ms = config_.compaction_retention_ms,
                              .retention_revisions = config_.compaction_retention_revisions},
      AutoCompaction::Environment{.node = node_.get(), .clock = &clock_, .executor = client});
  auto_compaction_->Start();
  quota_ = std::make_unique<Quota>(Quota::Options{
      .node = node_.get(),
      .executor = client,
      .bulk = threads_->bulk.executor(),
      .pool = threads_->reads.executor(),
      .bytes = config_.quota_bytes,
      .files = &disk_,
      .directories = DiskDirectories(),
      .on_disk_low = [this](bool is_low) { PublishDiskLow(is_low); },
      .check_others =
          [this](std::function<void(bool)> done) { CheckOtherDisks(std::move(done)); }});
  quota_->Start();
  scrub_loop_ =
      std::make_unique<ScrubLoop>(ScrubLoop::Options{.executor = threads_->bulk.executor(),
                                                     .clock = &clock_,
                                                     .bytes_per_s = config_.scrub_bytes_per_s,
                                                     .view = [this] { return node_->view(); }});
  scrub_loop_->Start();
  StartScheduling();
}

Status Member::StartServers() {
  for (const net::Address& address : MergeTls(config_.client_addresses)) {
    KEEL_RETURN_IF_ERROR(ServeAddress(address, /*serves_grpc=*/true));
  }
  for (const net::Address& address : MergeTls(config_.http_addresses)) {
    KEEL_RETURN_IF_ERROR(ServeAddress(address, /*serves_grpc=*/false));
  }
  return {};
}

Status Member::ServeAddress(const net::Address& address, bool serves_grpc) {
  const bool serves_http = !serves_grpc || config_.http_addresses.empty();
  std::vector<net::EventLoop*> executors;
  for (const ClientPort& port : ports_) executors.push_back(port.loop);
  net::ServerOptions options = ServerOptions(address);
  options.group = std::make_shared<net::ServerGroup>(executors);
  // The first server listens, so it starts last.
  for (auto port = ports_.rbegin(); port != ports_.rend(); ++port) {
    options.session.grpc.counts = &port->calls;
    const net::Server::Tables tables{.methods = serves_grpc ? &port->methods : &no_methods_,
                                     .http = serves_http ? &port->http : &no_pages_};
    const Status started = RunOn(port->loop, [&]() -> Status {
      KEEL_ASSIGN_OR_RETURN(auto server, net::Server::Start(port->loop, options, tables));
      port->servers.push_back(std::move(server));
      return {};
    });
    KEEL_RETURN_IF_ERROR(started);
  }
  return {};
}

// Scripts written for etcd wait for this message before they write or promote a learner, so log it
// only after a majority has answered a read and this member has joined.
void Member::LogWhenReady() {
  node_->Read([this](const node::ReadOutcome& outcome, const node::ReadTimes&) {
    const bool is_ready = std::holds_alternative<std::shared_ptr<const kv::ReadView>>(outcome);
    net::EventLoop* const client = ports_.front().loop;
    client->Post([this, client, is_ready] {
      if (!is_ready || IsJoining(node_->status())) {
        return void(client->PostAfter(kReadyRetryUs, [this] { LogWhenReady(); }));
      }
      KEEL_LOG(kInfo, "ready").Text("msg", "ready to serve client requests");
      NotifySystemd();
    });
  });
}

// For a unit with Type=notify, such as etcd's, systemd needs this message. Otherwise it stops the
// process after a timeout.
void Member::NotifySystemd() const {
  if (config_.notify_socket.empty()) return;
  const Status sent = net::SendToUnixSocket(ports_.front().loop, config_.notify_socket, "READY=1");
  if (!sent.ok()) {
    KEEL_LOG(kWarning, "systemd_not_notified").Text("reason", sent.message());
  }
}

Status Member::StartMetrics() {
  const ClientPort& port = ports_.front();
  return RunOn(port.loop, [&]() -> Status {
    port.health->AddProbesTo(&metrics_pages_);
    metrics_->AddTo(&metrics_pages_, port.loop);
    for (const net::Address& address : MergeTls(config_.metrics_addresses)) {
      auto server = net::Server::Start(
          port.loop,
          {.address = address, .connections_max = kMetricsConnectionsMax, .tls = ClientTls()},
          {.methods = &no_methods_, .http = &metrics_pages_});
      if (!server.ok()) return server.status().WithContext("--listen-metrics-urls");
      metrics_servers_.push_back(std::move(*server));
    }
    return {};
  });
}

void Member::StartScheduling() {
  if (!config_.batch_scheduling || !HasDefaultScheduling()) return;
  scheduling_ = std::make_unique<Scheduling>(Scheduling::Options{
      .executor = ports_.front().loop,
      // Calls that fail do not count: with SCHED_BATCH, a flood of them would delay other clients.
      .work_done =
          [this] {
            uint64_t done = node_->status().applied.value();
            for (const ClientPort& port : ports_) done += port.calls.succeeded();
            return done;
          },
      .set =
          [](bool batches) {
            const Status set = ScheduleInBatches(batches);
            if (!set.ok()) {
              KEEL_LOG(kWarning, "no_batch_scheduling").Text("reason", set.message());
            }
          }});
  scheduling_->Start();
}

std::future<void> Member::DrainClients() {
  const auto drained = std::make_shared<std::promise<void>>();
  // The count starts at 1, so that it reaches 0 only after all servers have been added.
  const auto left = std::make_shared<std::atomic<size_t>>(1);
  const auto count_down = [drained, left] {
    if (--*left == 0) drained->set_value();
  };
  std::future<void> future = drained->get_future();
  for (ClientPort& port : ports_) {
    RunOn(port.loop, [&] {
      if (is_removed_) port.services->NoteRemoval();
      port.services->Stop();
      *left += port.servers.size();
      for (const auto& server : port.servers) server->Drain(kDrainGraceUs, count_down);
    });
  }
  count_down();
  return future;
}

// The services first tell clients to use other members, while the node transfers its leadership.
// The node serves the remaining clients until they have disconnected. Both steps have a timeout.
Status Member::Stop() {
  if (threads_ == nullptr) return {};
  const std::future<void> drained = DrainClients();
  if (node_ != nullptr) node_->TransferLeadership(NodeId(), [](raft::TransferOutcome) {});
  drained.wait_for(kStopTimeout);
  Status stopped;
  if (node_ != nullptr) {
    const auto answer = std::make_shared<std::promise<Status>>();
    std::future<Status> future = answer->get_future();
    node_->Stop([answer](Status status) { answer->set_value(std::move(status)); });
    stopped = future.wait_for(kStopTimeout) == std::future_status::ready
                  ? future.get()
                  : DeadlineExceeded("the node did not stop within 20 s");
  }
  for (ClientPort& port : ports_) {
    RunOn(port.loop, [&] {
      port.gateway.reset();
      port.servers.clear();
      if (&port == &ports_.front()) metrics_servers_.clear();
      port.loop->Stop();  // a late reply would use a server that is gone
    });
  }
  RunOn(threads_->core.executor(),
        [this] { transport_ == nullptr ? void() : transport_->Leave(); });
  if (archive_threads_ != nullptr) archive_threads_->Stop();
  threads_->Stop();
  archive_threads_.reset();  // also releases its references to the state
  archiver_.reset();
  archive_source_.reset();
  scheduling_.reset();
  scrub_loop_.reset();
  quota_.reset();
  publisher_.reset();
  auto_compaction_.reset();
  sampler_.reset();
  metrics_.reset();
  for (ClientPort& port : ports_) {
    port.health.reset();
    port.services.reset();
  }
  node_.reset();
  transport_.reset();
  self_description_ = {};
  return stopped;
}

}  // namespace keel::server
