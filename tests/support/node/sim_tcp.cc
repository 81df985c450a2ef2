#include "tests/support/node/sim_tcp.h"

#include <openssl/pem.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "net/tls/openssl_ptr.h"
#include "server/peer/framing.h"
#include "server/peer/handshake.h"

namespace keel::node_test {

namespace {

constexpr size_t kSocketBufferBytes = size_t{64} << 10;
// These are Linux's times.
constexpr uint64_t kFirstSynRetryUs = 1'000'000;
constexpr uint64_t kFirstRetransmitUs = 200'000;
constexpr uint64_t kRetransmitUsMax = 120'000'000;

struct CancelsOnDestruction final : net::Network::Operation {
  explicit CancelsOnDestruction(Task task) : cancel(std::move(task)) {}
  ~CancelsOnDestruction() override { cancel(); }
  Task cancel;
};

}  // namespace

struct SimTcp::Socket {
  enum class State : uint8_t {
    kOpen,
    kClosed,  // by the process; the kernel still sends the rest
    kGone,    // with the machine's power
  };
  [[nodiscard]] bool IsReadable() const { return !received.empty() || got_end || got_reset; }
  [[nodiscard]] bool IsWritable() const { return unsent.size() < kSocketBufferBytes || got_reset; }

  Pair* pair = nullptr;
  Socket* other = nullptr;
  NodeId host;
  std::string ip;
  Executor* executor = nullptr;  // valid while the socket is open
  net::StreamOwner* owner = nullptr;
  State state = State::kOpen;
  std::string unsent;
  std::string received;
  uint64_t retransmit_us = kFirstRetransmitUs;
  bool is_sending = false;
  bool has_written = false;
  bool got_end = false;
  bool got_reset = false;
  bool wants_read = false;
  bool wants_write = false;
};

struct SimTcp::Pair {
  Socket dialer;
  Socket acceptor;
  std::optional<node::Traffic> lane;  // from the greeting
  bool is_forgotten = false;
};

struct SimTcp::Attempt {
  NodeId from;
  std::string ip;
  Executor* executor = nullptr;
  OnceCallback<net::Network::ConnectResult> done;
};

class SimTcp::Stream final : public net::ByteStream {
 public:
  Stream(SimTcp* tcp, SocketPtr socket) : tcp_(tcp), socket_(std::move(socket)) {}
  ~Stream() override { tcp_->Close(socket_); }

  [[nodiscard]] const net::tls::PeerCertificate* certificate() const override {
    return tcp_->CertificateOf(socket_->other->host);
  }
  void SetOwner(net::StreamOwner* owner) override { socket_->owner = owner; }
  Outcome Peek(std::span<char> into) override {
    if (!socket_->IsReadable()) return {.kind = Outcome::Kind::kWouldBlock};
    if (socket_->received.empty()) return Ended();
    return {.bytes = socket_->received.copy(into.data(), into.size())};
  }
  Outcome Read(std::span<char> into) override {
    Outcome outcome = Peek(into);
    socket_->received.erase(0, outcome.bytes);
    tcp_->Transmit(SocketPtr(socket_, socket_->other));  // it may have waited for room
    return outcome;
  }
  Outcome Write(std::span<const std::string_view> spans) override {
    if (socket_->got_reset) return Ended();
    if (!socket_->IsWritable()) return {.kind = Outcome::Kind::kWouldBlock};
    if (!std::exchange(socket_->has_written, true)) NoteLane(spans.front());
    std::string& unsent = socket_->unsent;
    const size_t before = unsent.size();
    for (const std::string_view span : spans) {
      unsent.append(span.substr(0, kSocketBufferBytes - unsent.size()));
    }
    tcp_->Transmit(socket_);
    return {.bytes = unsent.size() - before};
  }
  void WaitReadable() override {
    socket_->wants_read = true;
    Notify(socket_);
  }
  void WaitWritable() override {
    socket_->wants_write = true;
    Notify(socket_);
  }
  void Close() override { tcp_->Close(socket_); }
  [[nodiscard]] std::string_view peer() const override { return socket_->other->ip; }

 private:
  [[nodiscard]] Outcome Ended() const {
    return {.kind = Outcome::Kind::kClosed,
            .reason = Unavailable(socket_->got_reset ? "connection reset" : "closed by the peer")};
  }
  void NoteLane(std::string_view first_frame) {
    if (socket_.get() != &socket_->pair->dialer) return;
    const auto hello = peers::DecodeHello(first_frame.substr(peers::kFrameHeaderBytes));
    if (hello.has_value()) socket_->pair->lane = hello->traffic;
  }

  SimTcp* const tcp_;
  const SocketPtr socket_;
};

// ---- machines and processes ----

SimTcp::Host& SimTcp::HostOf(NodeId id) {
  Host& host = hosts_[id];
  if (host.ip.empty()) host.ip = NewAddress();
  return host;
}

std::string SimTcp::NewAddress() {
  ++last_address_;
  return "10.0." + std::to_string(last_address_ / 256) + "." + std::to_string(last_address_ % 256);
}

void SimTcp::StartProcess(NodeId id, Executor* executor) {
  HostOf(id).executor = executor;
  HostOf(id).has_power = true;
}

void SimTcp::EndProcess(NodeId id, bool loses_power) {
  HostOf(id).executor = nullptr;
  if (loses_power) HostOf(id).has_power = false;
  for (const SocketPtr& socket : SocketsOf(id)) {
    if (loses_power) socket->state = Socket::State::kGone;
    Close(socket);
  }
}

void SimTcp::SetCertificate(NodeId id, const std::string& pem) {
  const net::tls::CertificatePtr parsed(
      PEM_read_bio_X509(net::tls::ReadFrom(pem).get(), nullptr, nullptr, nullptr));
  HostOf(id).certificate = std::make_shared<net::tls::PeerCertificate>(parsed.get());
}

void SimTcp::Move(NodeId id) { HostOf(id).ip = NewAddress(); }

std::vector<SimTcp::SocketPtr> SimTcp::SocketsOf(NodeId id) const {
  std::vector<SocketPtr> sockets;
  for (const std::weak_ptr<Pair>& weak : pairs_) {
    const std::shared_ptr<Pair> pair = weak.lock();
    if (pair == nullptr) continue;
    if (pair->dialer.host == id) sockets.emplace_back(pair, &pair->dialer);
    if (pair->acceptor.host == id) sockets.emplace_back(pair, &pair->acceptor);
  }
  return sockets;
}

bool SimTcp::ServesConnection(NodeId from, NodeId to) const {
  return std::ranges::any_of(SocketsOf(to), [from](const SocketPtr& socket) {
    return socket.get() == &socket->pair->acceptor && socket->other->host == from &&
           socket->state == Socket::State::kOpen && socket->has_written;
  });
}

// ---- faults ----

void SimTcp::ForgetConnections(NodeId id) {
  for (const SocketPtr& socket : SocketsOf(id)) socket->pair->is_forgotten = true;
}

void SimTcp::Reset(NodeId a, NodeId b) {
  for (const SocketPtr& socket : SocketsOf(a)) {
    if (socket->other->host != b) continue;
    ResetLater(socket);
    ResetLater(SocketPtr(socket, socket->other));
  }
}

void SimTcp::SetProxyDown(NodeId id, bool is_down) {
  HostOf(id).is_proxy_down = is_down;
  if (!is_down) return;
  for (const SocketPtr& socket : SocketsOf(id)) {
    if (socket.get() != &socket->pair->acceptor) continue;
    ResetLater(socket);
    ResetLater(SocketPtr(socket, socket->other));
  }
}

uint64_t SimTcp::DrawLatencyUs() {
  const uint64_t delay_us_max = faults_->link_faults().delay_us_max;
  const uint64_t latency_us = world_->prng().Between(latency_.least_us, latency_.most_us);
  return latency_us + (delay_us_max > 0 ? world_->prng().Below(delay_us_max) : 0);
}

bool SimTcp::DropsPacket(NodeId dialer, NodeId acceptor) {
  for (const NodeId id : {dialer, acceptor}) {
    if (!HostOf(id).has_power || HostOf(id).is_dark) return true;
  }
  const uint32_t lost_per_mille = faults_->link_faults().lost_per_mille;
  return faults_->IsCutOneWay(dialer, acceptor) ||
         (lost_per_mille > 0 && world_->prng().Chance(lost_per_mille, 1000));
}

// ---- connecting ----

std::unique_ptr<net::Network::Operation> SimTcp::Listen(NodeId id,
                                                        net::TcpListener::OnAccept on_accept) {
  HostOf(id).on_accept = std::move(on_accept);
  return std::make_unique<CancelsOnDestruction>([this, id] { HostOf(id).on_accept = nullptr; });
}

std::unique_ptr<net::Network::Operation> SimTcp::Connect(
    NodeId from, const std::string& ip, OnceCallback<net::Network::ConnectResult> done) {
  auto attempt = std::make_shared<Attempt>(
      Attempt{.from = from, .ip = ip, .executor = HostOf(from).executor, .done = std::move(done)});
  SendSyn(attempt, kFirstSynRetryUs);
  return std::make_unique<CancelsOnDestruction>([attempt]() mutable { attempt.reset(); });
}

void SimTcp::SendSyn(const std::weak_ptr<Attempt>& weak, uint64_t retry_us) {
  wire_.PostAfter(DrawLatencyUs(), [this, weak, retry_us] { OnSyn(weak, retry_us); });
}

void SimTcp::OnSyn(const std::weak_ptr<Attempt>& weak, uint64_t retry_us) {
  const std::shared_ptr<Attempt> attempt = weak.lock();
  if (attempt == nullptr) return;
  const auto to =
      std::ranges::find_if(hosts_, [&](const auto& host) { return host.second.ip == attempt->ip; });
  if (to == hosts_.end() || DropsPacket(attempt->from, to->first)) {
    wire_.PostAfter(retry_us, [this, weak, retry_us] { SendSyn(weak, 2 * retry_us); });
    return;
  }
  auto result = std::make_unique<net::Network::ConnectResult>(Accept(attempt->from, to->first));
  attempt->executor->PostAfter(DrawLatencyUs(), [weak, reply = std::move(result)] {
    if (const std::shared_ptr<Attempt> waiting = weak.lock()) waiting->done(std::move(*reply));
  });
}

net::Network::ConnectResult SimTcp::Accept(NodeId from, NodeId to) {
  const Host& host = HostOf(to);
  if (!host.on_accept || host.is_proxy_down) {
    return {.stream = Unavailable("connection refused"), .is_refused = true};
  }
  ++connections_made_;
  const auto pair = std::make_shared<Pair>();
  std::erase_if(pairs_, [](const std::weak_ptr<Pair>& weak) { return weak.expired(); });
  pairs_.push_back(pair);
  const auto open = [&](Socket* socket, Socket* other, NodeId id) {
    *socket = {.pair = pair.get(),
               .other = other,
               .host = id,
               .ip = HostOf(id).ip,
               .executor = HostOf(id).executor};
    return std::unique_ptr<net::ByteStream>(
        std::make_unique<Stream>(this, SocketPtr(pair, socket)));
  };
  host.executor->Post([this, to, stream = open(&pair->acceptor, &pair->dialer, to)]() mutable {
    if (HostOf(to).on_accept) HostOf(to).on_accept(std::move(stream));
  });
  return {.stream = open(&pair->dialer, &pair->acceptor, from)};
}  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): the posted task owns its stream.

// ---- bytes ----

void SimTcp::Transmit(const SocketPtr& socket) {
  if (socket->is_sending || socket->got_reset || socket->state == Socket::State::kGone) return;
  const size_t room_bytes = kSocketBufferBytes - socket->other->received.size();
  const size_t size_bytes = std::min(socket->unsent.size(), room_bytes);
  const bool sends_end = socket->state == Socket::State::kClosed && socket->unsent.empty();
  if (size_bytes == 0 && (!sends_end || socket->other->got_end)) return;
  socket->is_sending = true;
  wire_.PostAfter(DrawLatencyUs(), [this, socket, size_bytes] { OnSegment(socket, size_bytes); });
}

// A segment without bytes is the end of the stream.
void SimTcp::OnSegment(const SocketPtr& socket, size_t size_bytes) {
  if (socket->got_reset || socket->state == Socket::State::kGone) return;
  const Pair& pair = *socket->pair;
  const NodeId from = pair.dialer.host;
  const NodeId to = pair.acceptor.host;
  const auto repeat = [this, socket, size_bytes] { OnSegment(socket, size_bytes); };
  const bool has_moved = HostOf(from).ip != pair.dialer.ip || HostOf(to).ip != pair.acceptor.ip;
  if (pair.is_forgotten || has_moved || DropsPacket(from, to) ||
      (pair.lane.has_value() && faults_->IsHeld(from, to, *pair.lane)) ||
      (pair.lane == node::Traffic::kBulk && faults_->IsBulkCut(from, to))) {
    wire_.PostAfter(socket->retransmit_us, repeat);
    socket->retransmit_us = std::min(2 * socket->retransmit_us, kRetransmitUsMax);
    return;
  }
  const SocketPtr receiver(socket, socket->other);
  if (receiver->state != Socket::State::kOpen || receiver->got_reset) return ResetLater(socket);
  receiver->got_end = size_bytes == 0;
  receiver->received.append(socket->unsent, 0, size_bytes);
  socket->unsent.erase(0, size_bytes);
  socket->retransmit_us = kFirstRetransmitUs;
  socket->is_sending = false;
  Notify(receiver);
  Notify(socket);
  Transmit(socket);
}

void SimTcp::Close(const SocketPtr& socket) {
  socket->owner = nullptr;
  if (socket->state != Socket::State::kOpen) return;
  socket->state = Socket::State::kClosed;
  socket->received.clear();
  Transmit(socket);
  Transmit(SocketPtr(socket, socket->other));
}

void SimTcp::ResetLater(const SocketPtr& socket) {
  wire_.PostAfter(DrawLatencyUs(), [socket] {
    socket->got_reset = true;
    Notify(socket);
  });
}

void SimTcp::Notify(const SocketPtr& socket) {
  if (socket->state != Socket::State::kOpen) return;
  if (socket->IsReadable() && std::exchange(socket->wants_read, false)) {
    socket->executor->Post([socket] {
      if (socket->owner != nullptr) socket->owner->OnReadable();
    });
  }
  if (socket->IsWritable() && std::exchange(socket->wants_write, false)) {
    socket->executor->Post([socket] {
      if (socket->owner != nullptr) socket->owner->OnWritable();
    });
  }
}

}  // namespace keel::node_test
