// Runs the real peer transport for one simulated process, over SimTcp and SimDns.
//
// It connects the transport and the node as keeld does, and gives each member the URLs that the
// name server knows. It also checks that the transport never calls a peer dead while it serves a
// connection of that peer. A SimMember owns it, and destroys it before the node's executor.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>

#include "net/io/network.h"
#include "server/peer/peer_transport.h"
#include "tests/support/node/sim_dns.h"
#include "tests/support/node/sim_tcp.h"

namespace keel::node_test {

class TcpTransport final : public node::Transport,
                           private node::TransportSink,
                           private net::Network {
 public:
  struct Options {
    peers::HandshakeChecker::Self self;
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    node_test::Network* network = nullptr;  // only for its tap
    SimTcp* tcp = nullptr;
    SimDns* dns = nullptr;
    uint64_t election_timeout_ms = 0;
    uint64_t seed = 0;
    std::function<Index()> commit;
    std::function<void(uint64_t successor, const std::set<uint64_t>& ancestors)> on_replaced;
  };
  explicit TcpTransport(Options options);

  void Join(node::TransportSink* sink, uint64_t cluster_id);
  void SetMembers(const std::shared_ptr<const node::Membership>& members,
                  std::shared_ptr<const raft::Config> config);
  void Send(NodeId to, node::Traffic lane, node::PeerMessage message) override;
  // True if a peer has said that this member was removed; keeld then stops.
  [[nodiscard]] bool is_removed() const { return is_removed_; }

 private:
  void OnPeerMessage(NodeId from, node::PeerMessage message) override;
  void OnPeerLost(const Loss& loss) override;

  Result<Listener> Listen(const ListenOptions& listen,
                          net::TcpListener::OnAccept on_accept) override;
  std::unique_ptr<Operation> Connect(const ConnectOptions& connect,
                                     OnceCallback<ConnectResult> done) override;
  void LookUp(const std::string& name, OnceCallback<LookupResult> done) override;

  const Options options_;
  node::TransportSink* node_ = nullptr;
  bool is_removed_ = false;
  std::unique_ptr<peers::PeerTransport> transport_;
};

}  // namespace keel::node_test
