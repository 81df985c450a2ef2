#include "server/peer/peer_transport.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "net/io/url.h"
#include "server/log/log.h"
#include "server/node/messages/wire.h"
#include "server/peer/link_log.h"

namespace keel::peers {

namespace {

constexpr size_t kReceiveBufferBytes = size_t{256} << 10;

}  // namespace

struct PeerTransport::Peer {
  NodeId id;
  bool is_member = false;  // false: accepted although this member does not know it yet
  // A member that proves who it is may also say where it is, because it may have moved.
  std::vector<std::string> greeted_urls;
  std::unique_ptr<PeerLink> urgent;
  std::unique_ptr<PeerLink> bulk;
  PeerCounts counts;
  Histogram round_trips;
  bool is_reported_dead = false;
  TimerId report_timer;  // set if messages were lost since the last report to the node
  uint64_t reported_us = 0;
  // The last refusal and the last failure that were logged.
  Refusal last_refusal = Refusal::kNone;
  std::string last_failure;
};

Result<std::unique_ptr<PeerTransport>> PeerTransport::Start(TransportOptions options,
                                                            Environment environment) {
  std::unique_ptr<PeerTransport> transport(
      new PeerTransport(std::move(options), std::move(environment)));
  PeerTransport* const self = transport.get();
  const net::tls::AcceptorOptions tls{
      .contexts = self->options_.tls.accept,
      .handshakes_max = self->options_.connections_max,
      .on_failed = [self](std::string_view peer, const Status& why) {
        ++self->refused_;
        const std::optional<uint64_t> left_out =
            self->tls_failures_.Allow(self->environment_.clock->MonotonicUs());
        if (!left_out.has_value()) return;
        KEEL_LOG(kWarning, "peer_tls_failed")
            .Word("address", peer)
            .Text("reason", why.message())
            .Number("omitted", *left_out);
      }};
  for (const net::Address& address : self->options_.listen) {
    const net::Network::ListenOptions listen{
        .address = address,
        .tls = tls,
        .user_timeout_us = self->options_.link.session.idle_timeout_us};
    const auto on_accept = [self](std::unique_ptr<net::ByteStream> stream) {
      self->OnAccept(std::move(stream));
    };
    KEEL_ASSIGN_OR_RETURN(auto listener, self->environment_.network->Listen(listen, on_accept));
    self->listeners_.push_back(std::move(listener));
  }
  return transport;
}

PeerTransport::PeerTransport(TransportOptions options, Environment environment)
    : options_(std::move(options)),
      environment_(std::move(environment)),
      executor_(environment_.executor),
      names_(executor_, environment_.network),
      receive_buffer_(kReceiveBufferBytes),
      prng_(options_.seed) {
  if (options_.tls.dial != nullptr) {
    tls_client_ = std::make_unique<net::tls::Client>(options_.tls.dial);
  }
}

PeerTransport::~PeerTransport() { Leave(); }

std::vector<net::Address> PeerTransport::addresses() const {
  std::vector<net::Address> found;
  for (const auto& listener : listeners_) found.push_back(listener.address);
  return found;
}

void PeerTransport::Join(const HandshakeChecker::Self& self, node::TransportSink* sink) {
  handshake_checker_.SetSelf(self);
  sink_ = sink;
}

void PeerTransport::Leave() {
  sink_ = nullptr;
  listeners_.clear();
  for (const auto& [id, peer] : peers_) executor_->Cancel(peer->report_timer);
  peers_.clear();
  incoming_.clear();
  identity_probes_.Clear();
}

// ---- who there is ----

void PeerTransport::SetMembers(std::shared_ptr<const node::Membership> members,
                               std::shared_ptr<const raft::Config> config) {
  if (members == nullptr) return;
  handshake_checker_.SetMembers(members, config);
  CloseFormerMembers();
  for (auto& [id, peer] : peers_) {
    // Keep an unknown peer that was accepted until it becomes a member. Drop a peer that is no
    // longer a member.
    if (!peer->is_member || members->Find(id) != nullptr) continue;
    KEEL_LOG(kInfo, "peer_removed").Id("peer", id);
    executor_->Cancel(peer->report_timer);
    executor_->Post([gone = std::shared_ptr(std::move(peer))] {});
  }
  std::erase_if(peers_, [](const auto& entry) { return entry.second == nullptr; });
  for (const node::MemberInfo& member : members->members()) {
    if (member.id == handshake_checker_.self().member) continue;
    Peer* const peer = AddPeer(member.id);
    peer->is_member = true;
    SetAddresses(peer, member.peer_urls);
  }
}

// A removed member will reconnect and then learn that it was removed, which it may not know yet.
// Its host may also have connected under an unknown id.
void PeerTransport::CloseFormerMembers() {
  for (const auto& [number, incoming] : incoming_) {
    if (incoming.session == nullptr || !incoming.session->hello().has_value()) continue;
    const Hello& hello = *incoming.session->hello();
    const auto peer = peers_.find(hello.from);
    const bool has_left = peer != peers_.end() && peer->second->is_member &&
                          handshake_checker_.Find(hello.from) == nullptr;
    if (has_left || !handshake_checker_.Trusts(
                        {hello.from, incoming.connection->certificate(), hello.vouchers}))
      incoming.connection->Close(Aborted("the peer is no longer a member"));
  }
}

PeerTransport::Peer* PeerTransport::AddPeer(NodeId id) {
  std::unique_ptr<Peer>& peer = peers_[id];
  if (peer != nullptr) return peer.get();
  peer = std::make_unique<Peer>();
  peer->id = id;
  peer->counts.peer = id;
  for (const node::Traffic traffic : {node::Traffic::kUrgent, node::Traffic::kBulk}) {
    auto& link = traffic == node::Traffic::kUrgent ? peer->urgent : peer->bulk;
    link = std::make_unique<PeerLink>(traffic, prng_.Next(), EnvironmentFor(peer.get(), traffic));
  }
  return peer.get();
}

net::Dialer::Environment PeerTransport::DialingEnvironment() {
  return {.executor = executor_,
          .network = environment_.network,
          .names = &names_,
          .tls = tls_client_.get()};
}

PeerLink::Environment PeerTransport::EnvironmentFor(Peer* peer, node::Traffic traffic) {
  const bool is_urgent = traffic == node::Traffic::kUrgent;
  return {
      .dialing = DialingEnvironment(),
      .clock = environment_.clock,
      .receive_buffer = receive_buffer_,
      .options = &options_.link,
      .hello = [this, peer, traffic] { return HelloTo(peer->id, traffic); },
      .check_reply =
          [this, peer](const HelloReply& reply, const net::tls::PeerCertificate* shown) {
            return handshake_checker_.CheckReply(
                reply, {peer->id, shown, {}, environment_.recovery_signer()});
          },
      .is_peer_connected = [this, peer] { return CountConnectionsFrom(peer->id) > 0; },
      .on_open =
          [peer, traffic] {
            peer->is_reported_dead = false;
            peer->last_refusal = Refusal::kNone;
            peer->last_failure.clear();
            KEEL_LOG(kInfo, LinkEvent("peer_open", peer->id, traffic));
          },
      .on_timeout = [peer, traffic] { LogTimeout(peer->id, traffic, "outgoing"); },
      .on_lost =
          [this, peer, traffic](const Status& why) {
            KEEL_LOG(kDebug, LinkEvent("peer_closed", peer->id, traffic))
                .Text("reason", why.ToString());
            NoteLost(peer);
          },
      .on_port_closed = [this, peer] { ReportIfDead(peer->id); },
      .on_cannot_connect = [this, peer](const Status& why) { OnCannotConnect(peer, why); },
      .on_rejected = [this, peer, traffic](
                         const HelloReply& hello_reply) { OnRejected(peer, traffic, hello_reply); },
      .on_pong =
          [peer, is_urgent](uint64_t round_trip_us) {
            if (!is_urgent) return;
            peer->counts.round_trip_us = round_trip_us;
            peer->round_trips.Add(round_trip_us);
          }};
}

void PeerTransport::SetAddresses(Peer* peer, std::vector<std::string> urls) {
  for (const std::string& url : peer->greeted_urls) {
    if (std::ranges::count(urls, url) == 0) urls.push_back(url);
  }
  std::vector<net::Address> addresses = AddressesOf(peer->id, urls);
  peer->urgent->SetAddresses(addresses);
  peer->bulk->SetAddresses(std::move(addresses));
}

Hello PeerTransport::HelloTo(NodeId peer, node::Traffic traffic) const {
  const HandshakeChecker::Self& self = handshake_checker_.self();
  return {.version_max = self.version_max,
          .cluster_id = self.cluster_id,
          .from = self.member,
          .to = peer,
          .traffic = traffic,
          .boot = self.boot,
          .commit = environment_.commit(),
          .peer_urls = options_.peer_urls,
          .vouchers = options_.tls.own.vouchers};
}

// ---- sending, and reports of lost messages ----

void PeerTransport::Send(NodeId to, node::Traffic traffic, node::PeerMessage message) {
  KEEL_CHECK(executor_->IsCurrent()) << "PeerTransport::Send() must be called on the node role";
  if (sink_ == nullptr) return;
  const auto found = peers_.find(to);
  // This member does not know the receiver yet, or no longer. The core will send the message again.
  if (found == peers_.end()) return;
  Peer* const peer = found->second.get();
  PeerLink* const link = (traffic == node::Traffic::kUrgent ? peer->urgent : peer->bulk).get();
  // Do not encode a message that would be lost.
  if (!link->CanSend()) return NoteLost(peer);
  WireFrame frame =
      MakeWireFrame(FrameKind::kMessage, node::EncodeFrame(message, &encoded_entries_));
  if (frame.size_bytes() - kFrameHeaderBytes > options_.link.session.message_bytes_max) {
    KEEL_LOG(kError, "peer_message_too_large").Id("peer", to).Number("bytes", frame.size_bytes());
    return NoteLost(peer);
  }
  peer->counts.sent_bytes += frame.size_bytes();
  link->Send(std::move(frame));
}

void PeerTransport::NoteLost(Peer* peer) {
  ++peer->counts.losses;
  if (!peer->report_timer.IsNone()) return;
  const uint64_t now_us = environment_.clock->MonotonicUs();
  const uint64_t next_us = peer->reported_us + options_.loss_gap_us;
  peer->report_timer =
      executor_->PostAfter(now_us >= next_us ? 0 : next_us - now_us,
                           alive_.Guard([this, id = peer->id] { ReportLost(id); }));
}

void PeerTransport::ReportLost(NodeId id) {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return;
  found->second->report_timer = {};
  found->second->reported_us = environment_.clock->MonotonicUs();
  if (sink_ != nullptr) sink_->OnPeerLost({.peer = id});
}

// Called after each of the two signs of a dead process, because they come in any order. The report
// does not wait, because the others need it to elect a leader.
void PeerTransport::ReportIfDead(NodeId id) {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return;
  Peer* const peer = found->second.get();
  // A dead process refuses both links, so it is enough to ask one of them.
  if (peer->is_reported_dead || !peer->urgent->IsPortClosed()) return;
  if (CountConnectionsFrom(id) > 0 && !KEEL_MUTANT(kRefusalMeansDeath82)) {
    return OnCannotConnect(peer, Unavailable("the peer still has a connection to this member, but "
                                             "its own port refuses connections"));
  }
  peer->is_reported_dead = true;
  ++peer->counts.losses;
  KEEL_LOG(kWarning, "peer_process_down").Id("peer", id);
  if (sink_ != nullptr) sink_->OnPeerLost({.peer = id, .refused = true});
}

void PeerTransport::OnCannotConnect(Peer* peer, const Status& why) {
  if (peer->last_failure == why.message()) return;
  peer->last_failure = why.message();
  KEEL_LOG(kWarning, "peer_cannot_connect").Id("peer", peer->id).Text("reason", why.message());
}

void PeerTransport::OnRejected(Peer* peer, node::Traffic traffic, const HelloReply& hello_reply) {
  if (hello_reply.refusal == Refusal::kCluster && hello_reply.replaced_by != 0 &&
      !options_.tls.own.hash.empty())
    environment_.on_replaced(hello_reply.replaced_by, hello_reply.ancestors);
  if (std::exchange(peer->last_refusal, hello_reply.refusal) == hello_reply.refusal) return;
  if (hello_reply.refusal == Refusal::kNotReady) return;
  KEEL_LOG(kWarning, LinkEvent("peer_refused_connection", peer->id, traffic))
      .Word("refusal", ToString(hello_reply.refusal))
      .Text("reason", hello_reply.reason);
  if (hello_reply.refusal == Refusal::kRemovedMember && environment_.on_removed) {
    environment_.on_removed(hello_reply.reason);
  }
}

std::vector<PeerCounts> PeerTransport::counts() const {
  std::vector<PeerCounts> all;
  for (const auto& [id, peer] : peers_) {
    PeerCounts counts = peer->counts;
    counts.round_trips = &peer->round_trips;
    if (!peer->urgent->IsOpen()) counts.round_trip_us = 0;
    // The socket of a frozen peer still accepts bytes, so only the connections from that peer show
    // whether it is alive.
    counts.is_open =
        peer->urgent->IsOpen() && peer->bulk->IsOpen() && CountConnectionsFrom(id) >= 2;
    counts.has_tls = peer->urgent->HasTls() && peer->bulk->HasTls();
    counts.queued_bytes = peer->urgent->queued_bytes() + peer->bulk->queued_bytes();
    all.push_back(counts);
  }
  return all;
}

size_t PeerTransport::CountConnectionsFrom(NodeId peer) const {
  const auto links = std::ranges::count_if(incoming_, [peer](const auto& entry) {
    const AcceptSession* const session = entry.second.session;
    return session != nullptr && session->hello().has_value() && session->hello()->from == peer;
  });
  return static_cast<size_t>(links);
}

// ---- coming in ----

void PeerTransport::OnAccept(std::unique_ptr<net::ByteStream> stream) {
  const uint64_t number = next_incoming_++;
  if (const auto replaced = strangers_.Add(number)) {
    ++refused_;
    incoming_.at(*replaced).connection->Close(ResourceExhausted("too many connections"));
  }
  Incoming& incoming = incoming_[number];
  incoming.address = stream->peer();
  const auto make_session = [this, number, &incoming](net::SessionHost* host, std::string_view) {
    auto session = std::make_unique<AcceptSession>(
        options_.link.session,
        AcceptSession::Environment{
            .host = host,
            .check_hello = [this, number](const Hello& hello) { return CheckHello(number, hello); },
            .on_message = [this](NodeId from,
                                 const Payload& body) { return OnMessage(from, body); },
            .describe_self = [this, number] { return DescribeSelfTo(number); },
            .on_protocol_error =
                [this, number](const Status& what) {
                  ++refused_;
                  const auto left_out = protocol_errors_.Allow(environment_.clock->MonotonicUs());
                  if (!left_out.has_value()) return;
                  KEEL_LOG(kWarning, "peer_protocol_error")
                      .Word("address", incoming_[number].address)
                      .Text("error", what.message())
                      .Number("omitted", *left_out);
                }},
        environment_.clock->MonotonicUs());
    incoming.session = session.get();
    return session;
  };
  incoming.connection = std::make_unique<net::Connection>(
      std::move(stream),
      net::Connection::Environment{
          .executor = executor_,
          .clock = environment_.clock,
          .receive_buffer = receive_buffer_,
          .on_closed = [this, number](const Status& why) { OnIncomingClosed(number, why); },
          .linger_us = 0},
      make_session);
}

HelloReply PeerTransport::CheckHello(uint64_t number, const Hello& hello) {
  HelloReply hello_reply = handshake_checker_.CheckHello(
      hello, environment_.commit(), incoming_[number].connection->certificate());
  hello_reply.vouchers = options_.tls.own.vouchers;
  if (hello_reply.refusal == Refusal::kOtherMember && handshake_checker_.IsForFormerMember(hello))
    return hello_reply;
  if (hello_reply.refusal != Refusal::kNone) {
    ++refused_;
    constexpr size_t kEarlyCallersMax = 8;
    if (hello_reply.replaced_by != 0 && !hello.peer_urls.empty()) {
      if (old_calls_us_.size() > raft::Config::kMembersMax) old_calls_us_.clear();
      old_calls_us_[hello.peer_urls.front()] = environment_.clock->MonotonicUs();
    }
    if (hello_reply.refusal != Refusal::kNotReady) {
      LogRefusal(hello, incoming_[number].address, hello_reply);
    } else if (early_callers_.size() < kEarlyCallersMax &&
               std::ranges::count(early_callers_, hello.from, &node::MemberInfo::id) == 0) {
      early_callers_.push_back({.id = hello.from, .peer_urls = hello.peer_urls});
    }
    return hello_reply;
  }
  if (peers_.size() >= 2 * raft::Config::kMembersMax && !peers_.contains(hello.from)) {
    ++refused_;
    return {.refusal = Refusal::kUnknownMember,
            .reason = "too many unknown members have connected"};
  }
  KEEL_LOG(kDebug, LinkEvent("peer_connected", hello.from, hello.traffic));
  strangers_.Remove(number);
  ReplaceConnectionOf(hello, number);
  Peer* const peer = AddPeer(hello.from);
  if (!options_.tls.own.hash.empty()) peer->greeted_urls = hello.peer_urls;
  const node::MemberInfo* const listed = handshake_checker_.Find(hello.from);
  SetAddresses(peer, listed == nullptr ? hello.peer_urls : listed->peer_urls);
  peer->is_reported_dead = false;
  peer->urgent->OnPeerGreeted(hello.boot);
  peer->bulk->OnPeerGreeted(hello.boot);
  hello_reply.boot = handshake_checker_.self().boot;
  return hello_reply;
}

// The description contains the cluster token.
std::string PeerTransport::DescribeSelfTo(uint64_t number) {
  const Incoming& incoming = incoming_.at(number);
  const net::tls::PeerCertificate* const shown = incoming.connection->certificate();
  const Status allowed = CheckNotOfClient(shown, options_.tls);
  if (allowed.ok()) return environment_.describe_self(handshake_checker_.Trusts({.shown = shown}));
  ++refused_;
  KEEL_LOG(kWarning, "peer_refused")
      .Word("address", incoming.address)
      .Word("refusal", ToString(Refusal::kCertificate))
      .Text("reason", allowed.message());
  return {};
}

// Messages that the old connection still contains must not arrive after those of the new one.
void PeerTransport::ReplaceConnectionOf(const Hello& hello, uint64_t number) {
  for (const auto& [other, incoming] : incoming_) {
    if (other == number || incoming.session == nullptr) continue;
    const std::optional<Hello>& known = incoming.session->hello();
    if (!known.has_value() || known->from != hello.from || known->traffic != hello.traffic)
      continue;
    incoming.connection->ReadAvailable();
    incoming.connection->Close(Aborted("the same peer has opened a new connection"));
  }
}

bool PeerTransport::OnMessage(NodeId from, const Payload& body) {
  std::optional<node::PeerMessage> message = node::DecodeFrame(body);
  if (!message.has_value()) return false;
  const auto peer = peers_.find(from);
  if (peer != peers_.end()) peer->second->counts.received_bytes += body.size() + kFrameHeaderBytes;
  // A peer that this member does not know may be a new leader, but it may ask for nothing.
  if (!handshake_checker_.Knows(from) && node::IsOnlyForMembers(*message)) return true;
  if (sink_ != nullptr) sink_->OnPeerMessage(from, *std::move(message));
  return true;
}

void PeerTransport::OnIncomingClosed(uint64_t number, const Status& why) {
  strangers_.Remove(number);
  const auto found = incoming_.find(number);
  if (found == incoming_.end()) return;
  const AcceptSession* const session = std::exchange(found->second.session, nullptr);
  const std::optional<Hello>& hello = session->hello();
  const NodeId from = hello.has_value() ? hello->from : NodeId();
  if (hello.has_value()) {
    if (session->has_timed_out()) LogTimeout(from, hello->traffic, "incoming");
    KEEL_LOG(kDebug, LinkEvent("peer_disconnected", from, hello->traffic))
        .Text("reason", why.ToString());
  }
  // The connection is still running its callback, so destroy it in a later task. By then, a
  // connection that replaces it counts.
  executor_->Post(alive_.Guard([this, number, from] {
    incoming_.erase(number);
    ReportIfDead(from);
  }));
}

// ---- identity probes ----

void PeerTransport::Probe(const node::MemberInfo& peer,
                          OnceCallback<Result<node::MemberDescription>> done) {
  identity_probes_.Start({.dialing = DialingEnvironment(),
                          .clock = environment_.clock,
                          .receive_buffer = receive_buffer_,
                          .addresses = AddressesOf(peer.id, peer.peer_urls),
                          .timeout_us = options_.identity_timeout_us},
                         std::move(done));
}

}  // namespace keel::peers
