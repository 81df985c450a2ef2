#include "tests/support/api/api_cluster.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/check.h"

namespace keel::api_test {

namespace {

class Recorder final : public net::CallObserver {
 public:
  explicit Recorder(std::shared_ptr<StreamLog> log) : log_(std::move(log)) {}

  net::Flow OnMessage(std::string_view message) override {
    log_->messages.emplace_back(message);
    return log_->paused ? net::Flow::kPause : net::Flow::kMore;
  }
  void OnDone(const Status& status, const net::Metadata& /*trailers*/) override {
    log_->status = status;
    log_->done = true;
  }

 private:
  const std::shared_ptr<StreamLog> log_;
};

}  // namespace

Server::Server(World* world, SimMember* member, const server_api::ServiceOptions& options, Log log)
    : transport_(world, {}), pool_(world, {0, 1'000}), scans_(world, {0, 1'000}), clock_(world, 0) {
  services_ = std::make_unique<server_api::Services>(
      options, server_api::Services::Environment{.node = &member->node(),
                                                 .clock = &clock_,
                                                 .client_thread = &transport_,
                                                 .pool = &pool_,
                                                 .scans = {&scans_},
                                                 .log = std::move(log),
                                                 .is_ready = [this] { return is_ready_; }});
  services_->Register(&methods_);
  Reconnect("");
}

void Server::Reconnect(const std::string& certificate_name) {
  channel_ = std::make_unique<net::LocalChannel>(
      net::LocalChannel::Options{.methods = &methods_,
                                 .executor = &transport_,
                                 .clock = &clock_,
                                 .certificate_name = certificate_name});
}

// The channel goes first, because it destroys the handlers, which use the services.
Server::~Server() {
  channel_.reset();
  services_.reset();
}

ApiCluster::ApiCluster(const Options& options)
    : options_(options),
      sim_({.seed = options.seed,
            .members = options.members,
            .node = options.node,
            .on_environment = options.on_environment}) {
  for (size_t i = 0; i < options.members; ++i) {
    servers_.push_back(nullptr);
    Start(i);
  }
  KEEL_CHECK(sim_.RunUntilSettled()) << "the members of a new cluster elected no leader";
  const auto all_serve = [this] {
    return std::all_of(servers_.begin(), servers_.end(),
                       [](const auto& server) { return server->services().holds_state(); });
  };
  KEEL_CHECK(RunUntil(all_serve)) << "a member of a new cluster does not serve clients";
}

ApiCluster::~ApiCluster() = default;

void ApiCluster::Kill(size_t i) {
  servers_[i].reset();
  sim_.at(i).Kill();
}

void ApiCluster::Start(size_t i) {
  if (i >= servers_.size()) servers_.resize(i + 1);
  if (!sim_.at(i).IsUp()) {
    const Status started = sim_.at(i).Start();
    KEEL_CHECK(started.ok()) << started;
  }
  server_api::ServiceOptions services = options_.services;
  services.id_seed = options_.seed * 100 + i + 1;
  servers_[i] = std::make_unique<Server>(&world(), &sim_.at(i), services, options_.log);
}

size_t ApiCluster::LeaderAt() {
  KEEL_CHECK(sim_.RunUntilSettled()) << "there is no leader";
  for (size_t i = 0; i < sim_.size(); ++i) {
    if (&sim_.at(i) == sim_.Leader()) return i;
  }
  return 0;
}

net::UnaryResult ApiCluster::CallBytes(const std::string& path, Payload request, size_t at,
                                       const net::Metadata& metadata) {
  auto result = std::make_shared<std::optional<net::UnaryResult>>();
  net::CallUnary(&server(at).channel(), {.path = path, .metadata = metadata}, std::move(request),
                 [result](net::UnaryResult given) { *result = std::move(given); });
  if (!RunUntil([&] { return result->has_value(); }, 60'000'000)) {
    return {.status = DeadlineExceeded("no reply within a minute"), .response = {}, .trailers = {}};
  }
  return std::move(**result);
}

Answered<etcdserverpb::PutResponse> ApiCluster::Put(const std::string& key,
                                                    const std::string& value,
                                                    const PutOptions& options) {
  etcdserverpb::PutRequest put;
  put.set_key(key);
  put.set_value(value);
  put.set_lease(options.lease);
  return Call<etcdserverpb::PutResponse>("/etcdserverpb.KV/Put", put, options.at, options.metadata);
}

Stream::Stream(ApiCluster* cluster, const std::string& path, size_t at,
               const net::Metadata& metadata)
    : cluster_(cluster), at_(at) {
  call_ = cluster_->server(at_).channel().Start({.path = path, .metadata = metadata},
                                                std::make_unique<Recorder>(log_));
}

void Stream::Resume() {
  log_->paused = false;
  cluster_->server(at_).channel().ResumeReads(call_);
}

}  // namespace keel::api_test
