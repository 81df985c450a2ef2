// A simulated TCP between the machines of a cluster, on which the real peer transport runs.
//
// A write to a simulated socket succeeds even while the network drops all packets: the socket
// buffers the bytes and retransmits them with growing pauses, as real TCP does. The socket never
// times out, so only the peer sessions can notice a dead connection. A process that dies closes its
// sockets; a machine that loses power sends nothing.
//
// The cuts, losses and delays of the Network apply here too, but silently. A cut in one direction
// stops the connections that this side has opened. A SimCluster owns the object. One thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "net/io/network.h"
#include "net/tls/peer_certificate.h"
#include "tests/support/node/network.h"
#include "tests/support/node/world.h"

namespace keel::node_test {

class SimTcp {
 public:
  // All of these must outlive the object.
  SimTcp(World* world, const Network* faults, Network::Latency latency)
      : world_(world), faults_(faults), latency_(latency), wire_(world, {}) {}

  // ---- machines and processes ----
  // The callbacks of the process run on `executor`.
  void StartProcess(NodeId id, Executor* executor);
  void EndProcess(NodeId id, bool loses_power);
  // Gives the machine a new address. Its old one drops packets from now on.
  void Move(NodeId id);
  [[nodiscard]] bool HasPower(NodeId id) { return HostOf(id).has_power; }
  [[nodiscard]] std::string AddressOf(NodeId id) { return HostOf(id).ip; }

  // The machine shows this certificate (PEM) from now on, as if its connections had TLS.
  void SetCertificate(NodeId id, const std::string& pem);
  [[nodiscard]] const net::tls::PeerCertificate* CertificateOf(NodeId id) {
    return HostOf(id).certificate.get();
  }

  [[nodiscard]] std::unique_ptr<net::Network::Operation> Listen(
      NodeId id, net::TcpListener::OnAccept on_accept);
  [[nodiscard]] std::unique_ptr<net::Network::Operation> Connect(
      NodeId from, const std::string& ip, OnceCallback<net::Network::ConnectResult> done);

  // ---- faults ----
  // A firewall forgets the machine's connections, and drops their packets for ever.
  void ForgetConnections(NodeId id);
  // Resets the connections between the two machines.
  void Reset(NodeId a, NodeId b);
  // A proxy in front of the member's port stops: it resets the connections and refuses new ones.
  void SetProxyDown(NodeId id, bool is_down);
  // While a machine is dark, all its packets are dropped.
  void SetDark(NodeId id, bool is_dark) { HostOf(id).is_dark = is_dark; }

  // Returns whether the process of `to` has replied on a connection of `from`, and keeps it open.
  [[nodiscard]] bool ServesConnection(NodeId from, NodeId to) const;
  [[nodiscard]] uint64_t connections_made() const { return connections_made_; }

 private:
  struct Host {
    std::string ip;
    Executor* executor = nullptr;  // null while no process runs
    net::TcpListener::OnAccept on_accept;
    std::shared_ptr<const net::tls::PeerCertificate> certificate = {};
    bool has_power = true;
    bool is_dark = false;
    bool is_proxy_down = false;
  };
  struct Socket;
  struct Pair;
  struct Attempt;
  class Stream;
  // One end of a connection. It keeps both ends alive.
  using SocketPtr = std::shared_ptr<Socket>;

  Host& HostOf(NodeId id);
  [[nodiscard]] std::string NewAddress();
  [[nodiscard]] uint64_t DrawLatencyUs();
  [[nodiscard]] bool DropsPacket(NodeId dialer, NodeId acceptor);
  [[nodiscard]] std::vector<SocketPtr> SocketsOf(NodeId id) const;

  void SendSyn(const std::weak_ptr<Attempt>& weak, uint64_t retry_us);
  void OnSyn(const std::weak_ptr<Attempt>& weak, uint64_t retry_us);
  [[nodiscard]] net::Network::ConnectResult Accept(NodeId from, NodeId to);

  // Sends the socket's bytes, or its end, unless a segment is on its way.
  void Transmit(const SocketPtr& socket);
  void OnSegment(const SocketPtr& socket, size_t size_bytes);
  void Close(const SocketPtr& socket);
  void ResetLater(const SocketPtr& socket);
  static void Notify(const SocketPtr& socket);

  World* const world_;
  const Network* const faults_;
  const Network::Latency latency_;
  std::map<NodeId, Host> hosts_;
  std::vector<std::weak_ptr<Pair>> pairs_;
  uint32_t last_address_ = 0;
  uint64_t connections_made_ = 0;
  SimExecutor wire_;
};

}  // namespace keel::node_test
