// Runs a simulated cluster whose members serve the client API in memory, and calls it with real
// Protobuf messages.
//
// Everything runs on one thread, in an order that the seed decides. Each call runs the world until
// the reply arrives. A test owns these objects.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "net/services/proto_call.h"
#include "server/api/services/services.h"
#include "tests/support/api/gateway.h"
#include "tests/support/net/local_channel.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::api_test {

using node_test::SimMember;
using node_test::World;

// The services of one member, and a channel on which a client calls them.
class Server {
 public:
  using Log = std::function<void(const LogEvent& event)>;
  Server(World* world, SimMember* member, const server_api::ServiceOptions& options, Log log);
  ~Server();

  [[nodiscard]] net::LocalChannel& channel() { return *channel_; }
  // Replaces the channel by one whose client has a certificate with this name; empty: none.
  void Reconnect(const std::string& certificate_name);
  [[nodiscard]] server_api::Services& services() { return *services_; }
  [[nodiscard]] net::MethodTable& methods() { return methods_; }
  [[nodiscard]] node_test::SimExecutor& transport() { return transport_; }
  [[nodiscard]] node_test::SimExecutor& pool() { return pool_; }
  [[nodiscard]] node_test::SimExecutor& scans() { return scans_; }
  [[nodiscard]] Gateway MakeGateway() {
    return {&methods_, &transport_,
            std::bind_front(&server_api::Services::CheckLogin, services_.get())};
  }
  void SetReady(bool is_ready) { is_ready_ = is_ready; }

 private:
  bool is_ready_ = true;
  node_test::SimExecutor transport_;
  node_test::SimExecutor pool_;
  node_test::SimExecutor scans_;
  node_test::SimClock clock_;
  std::unique_ptr<server_api::Services> services_;
  net::MethodTable methods_;
  std::unique_ptr<net::LocalChannel> channel_;
};

// Records what a client has received on a stream.
struct StreamLog {
  std::vector<std::string> messages;
  size_t taken = 0;
  bool done = false;
  Status status;
  // While set, the client reads nothing.
  bool paused = false;
};

template <class Response>
struct Answered {
  Status status;
  Response response;
};

class ApiCluster {
 public:
  struct Options {
    size_t members = 1;
    uint64_t seed = 1;
    server_api::ServiceOptions services;
    node::NodeOptions node = node_test::SimCluster::SmallOptions();
    Server::Log log;
    std::function<void(SimMember*, node::Node::Environment*)> on_environment;
  };
  explicit ApiCluster(const Options& options);
  ApiCluster() : ApiCluster(Options{}) {}
  ~ApiCluster();

  [[nodiscard]] node_test::SimCluster& sim() { return sim_; }
  [[nodiscard]] World& world() { return sim_.world(); }
  [[nodiscard]] size_t size() const { return servers_.size(); }
  [[nodiscard]] Server& server(size_t i) { return *servers_[i]; }
  [[nodiscard]] size_t LeaderAt();
  [[nodiscard]] size_t FollowerAt() { return (LeaderAt() + 1) % sim_.size(); }
  // Destroys the member's services, then kills its process.
  void Kill(size_t i);
  void Start(size_t i);

  // Sends one request to member `at`, and returns its reply.
  template <class Response, class Request>
  Answered<Response> Call(const std::string& path, const Request& request, size_t at = 0,
                          const net::Metadata& metadata = {}) {
    const net::UnaryResult result = CallBytes(path, net::SerializeMessage(request), at, metadata);
    Answered<Response> answered{.status = result.status, .response = {}};
    if (result.status.ok() && !answered.response.ParseFromString(result.response)) {
      answered.status = Internal("the reply is not a valid message");
    }
    return answered;
  }
  net::UnaryResult CallBytes(const std::string& path, Payload request, size_t at,
                             const net::Metadata& metadata);

  struct PutOptions {
    int64_t lease = 0;
    size_t at = 0;
    net::Metadata metadata;
  };
  Answered<etcdserverpb::PutResponse> Put(const std::string& key, const std::string& value,
                                          const PutOptions& options);
  Answered<etcdserverpb::PutResponse> Put(const std::string& key, const std::string& value = "v") {
    return Put(key, value, {});
  }

  void RunFor(uint64_t us) { world().RunFor(us); }
  bool RunUntil(const std::function<bool()>& done, uint64_t timeout_us = 20'000'000) {
    return world().RunUntil(done, timeout_us);
  }

 private:
  const Options options_;
  node_test::SimCluster sim_;
  std::vector<std::unique_ptr<Server>> servers_;
};

// A streaming call to one member.
class Stream {
 public:
  Stream(ApiCluster* cluster, const std::string& path, size_t at = 0,
         const net::Metadata& metadata = {});

  template <class Request>
  void Send(const Request& request) {
    SendBytes(net::SerializeMessage(request));
  }
  void SendBytes(Payload message) {
    (void)cluster_->server(at_).channel().Write(call_, std::move(message));
  }
  void CloseWrites() { cluster_->server(at_).channel().CloseWrites(call_); }
  void Cancel() { cluster_->server(at_).channel().Cancel(call_); }
  void Pause() { log_->paused = true; }
  void Resume();

  // Waits for the next message. Returns false if none arrives in time.
  template <class Response>
  bool Next(Response* response, uint64_t timeout_us = 5'000'000) {
    if (!cluster_->RunUntil([&] { return log_->taken < log_->messages.size() || log_->done; },
                            timeout_us)) {
      return false;
    }
    return log_->taken < log_->messages.size() &&
           response->ParseFromString(log_->messages[log_->taken++]);
  }
  [[nodiscard]] bool WaitDone(uint64_t timeout_us = 20'000'000) {
    return cluster_->RunUntil([this] { return log_->done; }, timeout_us);
  }
  [[nodiscard]] const StreamLog& log() const { return *log_; }

 private:
  ApiCluster* const cluster_;
  const size_t at_;
  std::shared_ptr<StreamLog> log_ = std::make_shared<StreamLog>();
  net::ClientCallId call_;
};

}  // namespace keel::api_test
