// The transport between the members of a cluster: implements server/node/messages/transport.h with
// TCP.
//
// Each member opens two connections to every other member, one for the urgent link and one for the
// bulk link, and sends only on the connections that it opened. So two members have four
// connections, no link waits for another, and each member notices when the other's process dies. An
// incoming connection must identify itself (server/peer/handshake.h). A new connection of the same
// member and kind of traffic replaces the old one. Before the cluster runs, and for members that
// join it, the same port also answers identity probes (server/node/members/bootstrap.h).
//
// The transport reports lost messages to the node at most once every `loss_gap_us` per peer; losses
// in between are reported at the end of that time. A peer's process counts as dead when its port
// refuses connections and its own connections to this member are gone too: a proxy that restarts
// also refuses connections. That is reported once, until the peer has connected again.
//
// Everything belongs to one executor, which is also the node role. Destroy the transport on it,
// or after it has ended. The sink must outlive the transport, or Leave() must be called first.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/histogram.h"
#include "base/log_throttle.h"
#include "net/io/name_cache.h"
#include "net/io/network.h"
#include "net/transport/connection.h"
#include "net/transport/connection_limit.h"
#include "server/node/members/bootstrap.h"
#include "server/node/messages/transport.h"
#include "server/node/messages/wire.h"
#include "server/peer/accept_session.h"
#include "server/peer/certificate_rules.h"
#include "server/peer/handshake.h"
#include "server/peer/identity_probe.h"
#include "server/peer/peer_link.h"

namespace keel::peers {

struct TransportOptions {
  std::vector<net::Address> listen;
  TlsOptions tls;
  std::vector<std::string> peer_urls;  // the URLs at which other members reach this one
  LinkOptions link;
  uint64_t seed = 0;  // for the jitter
  // Limits the TLS handshakes, and also the incoming connections whose greeting was not accepted
  // yet. A peer has only two others.
  size_t connections_max = 512;
  uint64_t loss_gap_us = 10'000;
  uint64_t identity_timeout_us = 1'500'000;
};

struct PeerCounts {
  NodeId peer;
  bool is_open = false;  // all four connections with the peer are open
  bool has_tls = false;  // the connections to the peer are encrypted
  uint64_t sent_bytes = 0;
  uint64_t received_bytes = 0;
  uint64_t losses = 0;
  uint64_t round_trip_us = 0;  // the last one measured; 0 while there is no connection
  const Histogram* round_trips = nullptr;
  size_t queued_bytes = 0;
};

class PeerTransport final : public node::Transport, public node::MemberProber {
 public:
  struct Environment {
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    net::Network* network = nullptr;
    // Returns this member's encoded MemberDescription; empty while it is unknown.
    std::function<std::string(bool to_member)> describe_self;
    // Returns the last entry that this member knows to be committed.
    std::function<Index()> commit;
    // Called when another member reports that this one was removed from the cluster.
    std::function<void(const std::string& reason)> on_removed;
    // Called each time that a member of another cluster proves that it has replaced this one. Only
    // a cluster with its own CA needs these two.
    std::function<void(uint64_t cluster_id, const std::set<uint64_t>& ancestors)> on_replaced;
    // Returns the hash of the key that vouches for a restored cluster, or an empty text.
    std::function<std::string()> recovery_signer = [] { return std::string(); };
  };
  // Starts to listen at once.
  [[nodiscard]] static Result<std::unique_ptr<PeerTransport>> Start(TransportOptions options,
                                                                    Environment environment);
  ~PeerTransport() override;

  // From now on this member accepts connections of other members and opens its own.
  void Join(const HandshakeChecker::Self& self, node::TransportSink* sink);
  // Updates the members, including this one, and opens and closes connections accordingly.
  void SetMembers(std::shared_ptr<const node::Membership> members,
                  std::shared_ptr<const raft::Config> config);
  // Closes all connections. The sink gets no more calls.
  void Leave();

  // ---- node::Transport ----
  void Send(NodeId to, node::Traffic traffic, node::PeerMessage message) override;

  // ---- node::MemberProber ----
  void Probe(const node::MemberInfo& peer,
             OnceCallback<Result<node::MemberDescription>> done) override;

  [[nodiscard]] std::vector<PeerCounts> counts() const;
  [[nodiscard]] uint64_t refused_count() const { return refused_; }
  // Some of the members that have called before Join(), and so expect a member at this address.
  [[nodiscard]] const std::vector<node::MemberInfo>& early_callers() const {
    return early_callers_;
  }
  // When each member of a replaced cluster has last called, by its first peer URL.
  [[nodiscard]] const std::map<std::string, uint64_t>& old_calls_us() const {
    return old_calls_us_;
  }
  // The actual addresses on which it listens.
  [[nodiscard]] std::vector<net::Address> addresses() const;

 private:
  struct Peer;
  struct Incoming {
    std::unique_ptr<net::Connection> connection;
    std::string address;
    const AcceptSession* session = nullptr;
  };

  PeerTransport(TransportOptions options, Environment environment);
  [[nodiscard]] PeerLink::Environment EnvironmentFor(Peer* peer, node::Traffic traffic);
  void CloseFormerMembers();
  [[nodiscard]] size_t CountConnectionsFrom(NodeId peer) const;
  [[nodiscard]] net::Dialer::Environment DialingEnvironment();
  Peer* AddPeer(NodeId id);
  void SetAddresses(Peer* peer, std::vector<std::string> urls);
  [[nodiscard]] Hello HelloTo(NodeId peer, node::Traffic traffic) const;

  void NoteLost(Peer* peer);
  void ReportLost(NodeId id);
  void ReportIfDead(NodeId id);
  void OnCannotConnect(Peer* peer, const Status& why);
  void OnRejected(Peer* peer, node::Traffic traffic, const HelloReply& hello_reply);

  void OnAccept(std::unique_ptr<net::ByteStream> stream);
  [[nodiscard]] HelloReply CheckHello(uint64_t number, const Hello& hello);
  [[nodiscard]] std::string DescribeSelfTo(uint64_t number);
  void ReplaceConnectionOf(const Hello& hello, uint64_t number);
  [[nodiscard]] bool OnMessage(NodeId from, const Payload& body);
  void OnIncomingClosed(uint64_t number, const Status& why);

  const TransportOptions options_;
  const Environment environment_;
  Executor* const executor_;
  net::NameCache names_;
  std::unique_ptr<net::tls::Client> tls_client_;
  std::vector<char> receive_buffer_;
  node::EncodedEntries encoded_entries_;
  Prng prng_;
  HandshakeChecker handshake_checker_{options_.tls};
  node::TransportSink* sink_ = nullptr;
  std::vector<net::Network::Listener> listeners_;
  std::map<NodeId, std::unique_ptr<Peer>> peers_;
  std::map<uint64_t, Incoming> incoming_;
  net::ConnectionLimit strangers_{options_.connections_max};
  uint64_t next_incoming_ = 1;
  IdentityProbes identity_probes_;
  uint64_t refused_ = 0;
  std::vector<node::MemberInfo> early_callers_;
  std::map<std::string, uint64_t> old_calls_us_;
  LogThrottle tls_failures_;
  LogThrottle protocol_errors_;
  net::LifetimeToken alive_;
};

}  // namespace keel::peers
