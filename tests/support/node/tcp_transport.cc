#include "tests/support/node/tcp_transport.h"

#include <glog/logging.h>

#include <utility>

#include "base/check.h"

namespace keel::node_test {

TcpTransport::TcpTransport(Options options) : options_(std::move(options)) {
  FLAGS_minloglevel = google::GLOG_FATAL;  // the transport would log every fault
  options_.tcp->StartProcess(options_.self.member, options_.executor);
  options_.dns->OnProcessStarted(options_.self.member);
  const net::tls::PeerCertificate* const own = options_.tcp->CertificateOf(options_.self.member);
  auto started = peers::PeerTransport::Start(
      {.listen = {net::Address{}},
       .tls = {.checks_hosts = false, .own = {.hash = own == nullptr ? "" : own->KeyHash()}},
       .peer_urls = options_.dns->UrlsOf(options_.self.member),
       .link = peers::LinkOptions::ForElectionTimeout(options_.election_timeout_ms),
       .seed = options_.seed},
      {.executor = options_.executor,
       .clock = options_.clock,
       .network = this,
       .describe_self = [](bool) { return std::string(); },
       .commit = options_.commit,
       .on_removed = [this](const std::string&) { is_removed_ = true; },
       .on_replaced = options_.on_replaced});
  KEEL_CHECK(started.ok()) << started.status();
  transport_ = *std::move(started);
}

void TcpTransport::Join(node::TransportSink* sink, uint64_t cluster_id) {
  node_ = sink;
  peers::HandshakeChecker::Self self = options_.self;
  self.cluster_id = cluster_id;
  transport_->Join(self, this);
}

void TcpTransport::SetMembers(const std::shared_ptr<const node::Membership>& members,
                              std::shared_ptr<const raft::Config> config) {
  if (members == nullptr || config == nullptr) return;
  auto with_urls = std::make_shared<node::Membership>(*members);
  for (node::MemberInfo member : members->members()) {
    member.peer_urls = options_.dns->UrlsOf(member.id);
    with_urls->Set(std::move(member));
  }
  transport_->SetMembers(std::move(with_urls), std::move(config));
}

void TcpTransport::Send(NodeId to, node::Traffic lane, node::PeerMessage message) {
  options_.network->Tap(message);
  transport_->Send(to, lane, std::move(message));
}

void TcpTransport::OnPeerMessage(NodeId from, node::PeerMessage message) {
  node_->OnPeerMessage(from, std::move(message));
}

void TcpTransport::OnPeerLost(const Loss& loss) {
  KEEL_CHECK(!loss.refused || !options_.tcp->ServesConnection(loss.peer, options_.self.member))
      << "a peer is reported as dead although its connection is open";
  node_->OnPeerLost(loss);
}

Result<net::Network::Listener> TcpTransport::Listen(const ListenOptions& listen,
                                                    net::TcpListener::OnAccept on_accept) {
  return Listener{.address = listen.address,
                  .accepting = options_.tcp->Listen(options_.self.member, std::move(on_accept))};
}

std::unique_ptr<net::Network::Operation> TcpTransport::Connect(const ConnectOptions& connect,
                                                               OnceCallback<ConnectResult> done) {
  return options_.tcp->Connect(options_.self.member, connect.address.host, std::move(done));
}

void TcpTransport::LookUp(const std::string& name, OnceCallback<LookupResult> done) {
  options_.dns->LookUp(options_.self.member, options_.executor, name, std::move(done));
}

}  // namespace keel::node_test
