// The client with which workloads call etcd's API. It has one gRPC connection to each node, and it
// can also call through libkeel.
//
// A plain gRPC call goes to one node and is never repeated. CertainlyNotDone tells whether a failed
// call may have taken effect. Use the client on the executor of the network. Close and destroy it
// after the executor has stopped.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "jepsen/network/network.h"
#include "net/transport/asio_channel.h"

namespace keel::jepsen {

class Sdk;

// Keel's own transactions, with counters and TTLs.
constexpr std::string_view kKeelTxnPath = "/keel.api.KV/Txn";

// Returns whether the error proves that the call did not take effect and never will.
[[nodiscard]] bool CertainlyNotDone(const Status& status);

class Client {
 public:
  Client(Network* network, size_t nodes, uint64_t seed);
  ~Client();

  struct Where {
    size_t node = 0;
    std::string_view path;
    uint64_t timeout_us = 0;
    net::Metadata metadata;
    bool through_sdk = false;  // if true, libkeel chooses the node
  };

  // Sends a request and later calls `done` once with the reply. Request and Response are messages
  // of the API.
  template <class Response, class Request>
  void SendRequest(Where where, const Request& request,
                   std::function<void(Result<Response>)> done) {
    SendRequestBytes(std::move(where), request.SerializeAsString(),
                     [done = std::move(done)](net::UnaryResult result) {
                       if (!result.status.ok()) return done(result.status);
                       Response response;
                       if (!response.ParseFromString(result.response)) {
                         return done(Unknown("cannot parse the reply as the expected message"));
                       }
                       done(std::move(response));
                     });
  }
  [[nodiscard]] Sdk* sdk() { return sdk_.get(); }  // null after Close
  // Returns the channel to a node, for calls that return a stream.
  [[nodiscard]] net::Channel* ChannelTo(size_t node) { return channels_[node].get(); }
  // Returns the first connected node, starting at `wanted`, or `wanted` itself if no node is
  // connected.
  [[nodiscard]] size_t Connected(size_t wanted);
  // Like Connected, but skips nodes that have recently failed or not replied. This way a client
  // finds the part of the cluster that has a leader.
  [[nodiscard]] size_t Responsive(size_t wanted);
  // Cancels all calls. Call this after the executor has stopped, while the objects that the
  // callbacks use still exist. Later calls never get a reply.
  void Close();
  [[nodiscard]] size_t nodes() const { return channels_.size(); }
  [[nodiscard]] Executor* executor() { return network_->executor(); }
  [[nodiscard]] const Clock& clock() const { return network_->clock(); }

 private:
  void SendRequestBytes(Where where, std::string request,
                        std::function<void(net::UnaryResult)> done);

  // The recent results of the calls to one node.
  struct NodeHealth {
    size_t waiting = 0;
    // time of the last reply, or of the first waiting call if that is later
    uint64_t quiet_since_us = 0;
    uint64_t avoided_until_us = 0;
  };
  void NoteAnswer(size_t node, const Status& status);
  [[nodiscard]] bool IsResponsive(size_t node) const;

  Network* const network_;
  bool is_closed_ = false;
  std::vector<std::unique_ptr<net::AsioChannel>> channels_;
  std::vector<NodeHealth> node_health_;
  std::unique_ptr<Sdk> sdk_;
};

}  // namespace keel::jepsen
