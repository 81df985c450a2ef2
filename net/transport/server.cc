#include "net/transport/server.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/check.h"
#include "net/close_reasons.h"

namespace keel::net {

namespace {

// This is smaller than a client's buffer, so that one read cannot delay the other connections for
// long.
constexpr size_t kServerReceiveBytes = 16 * 1024;
// This pause limits all connections that send wasteful frames to about 5% of the thread's time
// together.
constexpr uint64_t kSlowReadsPauseUs = 5'000;
constexpr uint64_t kMemoryPollUs = 20'000;
// Most requests then touch no memory that other threads write.
constexpr size_t kMemoryStepBytes = 64 * 1024;

tls::AcceptorOptions CountTogether(tls::AcceptorOptions options, std::atomic<size_t>* handshakes) {
  options.shared_handshakes = handshakes;
  return options;
}

// HTTP/1.1 has no pings, so only the kernel can find out that the client of a watch or a lock has
// vanished. It gives up a second later than HTTP/2 would, so that HTTP/2 can log its own reason. A
// Unix socket refuses these options, and does not need them.
void EnableTcpKeepalive(const DetachedSocket& socket, const Http2Options& options) {
  if (options.keepalive_interval_us == 0) return;
  const auto seconds = [](uint64_t time_us) {
    constexpr uint64_t kKernelSecondsMax = 32'767;
    return static_cast<int>(std::clamp<uint64_t>(time_us / kUsPerSecond, 1, kKernelSecondsMax));
  };
  const auto set = [&socket](int level, int name, int value) {
    (void)::setsockopt(socket.descriptor(), level, name, &value, sizeof(value));
  };
  const int idle_s = seconds(options.keepalive_interval_us);
  set(IPPROTO_TCP, TCP_KEEPIDLE, idle_s);
  set(IPPROTO_TCP, TCP_KEEPINTVL, seconds(options.keepalive_timeout_us / 4));
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, 1'000 * (idle_s + seconds(options.keepalive_timeout_us) + 1));
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
}

// The kernel would keep megabytes for each client that does not read. They count towards the
// memory of a container, where no limit of this server sees them.
void LimitUnsentBytes(const DetachedSocket& socket) {
  constexpr int kUnsentBytesMax = 128 * 1024;
  (void)::setsockopt(socket.descriptor(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kUnsentBytesMax,
                     sizeof(kUnsentBytesMax));
}

}  // namespace

ServerGroup::ServerGroup(const std::vector<EventLoop*>& executors) {
  for (EventLoop* executor : executors) slots_.emplace_back().executor = executor;
}

ServerGroup::Slot* ServerGroup::SlotOf(const EventLoop* executor) {
  const auto found = std::ranges::find(slots_, executor, &Slot::executor);
  KEEL_CHECK(found != slots_.end()) << "the server's executor is not in its group";
  return &*found;
}

ServerGroup::Slot* ServerGroup::ChooseSlot() {
  size_t best = next_slot_;
  for (size_t step = 1; step < slots_.size(); ++step) {
    const size_t other = (next_slot_ + step) % slots_.size();
    if (slots_[other].ticket.use_count() < slots_[best].ticket.use_count()) best = other;
  }
  next_slot_ = (best + 1) % slots_.size();
  return &slots_[best];
}

Result<std::unique_ptr<Server>> Server::Start(EventLoop* executor, ServerOptions options,
                                              Tables tables) {
  std::unique_ptr<Server> server(new Server(executor, std::move(options), tables));
  Server* const self = server.get();
  if (self->slot_ != &self->group_->slots_.front()) return server;
  auto listener =
      TcpListener::ListenForSockets(executor,
                                    {.address = self->options_.address,
                                     .on_failed = self->options_.on_accept_failed,
                                     .tls = self->options_.tls},
                                    [self](DetachedSocket socket) {
                                      EnableTcpKeepalive(socket, self->options_.session.grpc.http2);
                                      LimitUnsentBytes(socket);
                                      self->Assign(std::move(socket));
                                    });
  if (!listener.ok()) return listener.status();
  self->listener_ = std::move(listener).value();
  self->address_ = self->listener_->address();
  return server;
}

Server::Server(EventLoop* executor, ServerOptions options, Tables tables)
    : executor_(executor),
      options_(std::move(options)),
      tables_(tables),
      group_(options_.group != nullptr ? options_.group
                                       : std::make_shared<ServerGroup>(std::vector{executor})),
      slot_(group_->SlotOf(executor)),
      address_(options_.address),
      receive_buffer_(kServerReceiveBytes),
      turns_(executor, &executor->clock()),
      slow_reads_(executor, &executor->clock(), kSlowReadsPauseUs),
      limit_(options_.connections_max / group_->slots_.size()),
      acceptor_(std::make_unique<TcpAcceptor>(
          executor, options_.address, CountTogether(options_.tls, &group_->handshakes_),
          [this](std::unique_ptr<ByteStream> stream) { OnAccept(std::move(stream)); })) {
  slot_->server = this;
}

Server::~Server() {
  executor_->Cancel(cut_timer_);
  StopAccepting();
  on_drained_ = nullptr;
  connections_.clear();
}

void Server::StopAccepting() {
  slot_->server = nullptr;
  listener_.reset();
  acceptor_.reset();
}

Server::Counts Server::counts() const {
  Counts counts{.accepted = accepted_, .refused = refused_, .open = connections_.size()};
  for (const auto& [number, connection] : connections_) {
    const Session::MemoryUsage memory = connection->memory_usage();
    counts.memory.requests_bytes += memory.requests_bytes;
    counts.memory.answers_bytes += memory.answers_bytes;
    counts.memory.overhead_bytes += memory.overhead_bytes;
  }
  return counts;
}

void Server::Assign(DetachedSocket socket) {
  ServerGroup::Slot* const slot = group_->ChooseSlot();
  if (slot == slot_) return acceptor_->Accept(std::move(socket), slot->ticket);
  slot->executor->Post(
      [group = group_, slot, ticket = slot->ticket, socket = std::move(socket)]() mutable {
        if (slot->server != nullptr)
          slot->server->acceptor_->Accept(std::move(socket), std::move(ticket));
      });
}

void Server::MakeRoomFor(uint64_t number) {
  const std::optional<uint64_t> replaced = limit_.Add(number);
  if (!replaced.has_value()) return;
  ++refused_;
  connections_.at(*replaced)->Close(
      ResourceExhausted("the port has too many connections"),
      {.word = close_reasons::kConnectionLimit,
       .detail = "the port has too many connections, and a new one has replaced this one"});
}

void Server::OnAccept(std::unique_ptr<ByteStream> stream) {
  const uint64_t number = ++accepted_;
  MakeRoomFor(number);
  if (options_.on_opened) options_.on_opened(stream->peer());
  const tls::PeerCertificate* const shown = stream->certificate();
  const std::string name = shown == nullptr ? "" : shown->common_name();
  const std::string key = shown == nullptr ? "" : shown->KeyHash();
  const bool is_direct = stream->protocol() == kDirectHttp1;
  auto make_session = [&](SessionHost* host, std::string_view peer) {
    return std::make_unique<ServerSession>(options_.session,
                                           ServerSession::Environment{.methods = tables_.methods,
                                                                      .http = tables_.http,
                                                                      .registry = &registry_,
                                                                      .host = host,
                                                                      .peer = std::string(peer),
                                                                      .certificate_name = name,
                                                                      .certificate_key = key,
                                                                      .is_direct_http1 = is_direct},
                                           executor_->clock().MonotonicUs());
  };
  connections_.emplace(
      number, std::make_unique<Connection>(
                  std::move(stream),
                  Connection::Environment{
                      .executor = executor_,
                      .clock = &executor_->clock(),
                      .receive_buffer = receive_buffer_,
                      .on_closed = [this, number, ticket = slot_->ticket](
                                       const Status& why) { OnClosed(number, why); },
                      .on_memory_change = [this](ptrdiff_t change) { OnMemoryChange(change); },
                      .on_turn = [this, number](auto use) { limit_.NoteUse(number, use); },
                      .turns = &turns_,
                      .slow_reads = &slow_reads_},
                  make_session));
}

void Server::OnClosed(uint64_t number, const Status& why) {
  limit_.Remove(number);
  const auto found = connections_.find(number);
  if (options_.on_closed && found != connections_.end()) {
    options_.on_closed(found->second->peer(), why);
  }
  if (options_.on_cut && found != connections_.end()) {
    const Session::CloseReason close_reason = found->second->close_reason();
    if (!close_reason.word.empty()) options_.on_cut(found->second->peer(), close_reason);
  }
  // The connection is still running, so a later task destroys it.
  executor_->Post(alive_.Guard([this, number] {
    connections_.erase(number);
    if (connections_.empty() && on_drained_) {
      executor_->Cancel(std::exchange(cut_timer_, {}));
      std::exchange(on_drained_, {})();
    }
  }));
}

void Server::OnMemoryChange(ptrdiff_t change_bytes) {
  const size_t before_bytes = slot_->held_bytes;
  const size_t held_bytes = before_bytes + static_cast<size_t>(change_bytes);
  slot_->held_bytes.store(held_bytes, std::memory_order_relaxed);
  const size_t steps = held_bytes / kMemoryStepBytes - before_bytes / kMemoryStepBytes;
  if (steps == 0) return;
  if (options_.on_memory_change)
    options_.on_memory_change(static_cast<ptrdiff_t>(steps * kMemoryStepBytes));
  CheckMemory();
}

bool Server::MustCut() const {
  size_t total_bytes = 0;
  for (const ServerGroup::Slot& slot : group_->slots_) {
    const size_t held_bytes = slot.held_bytes;
    if (held_bytes > slot_->held_bytes) return false;
    total_bytes += held_bytes;
  }
  return total_bytes > options_.held_bytes_max.bytes();
}

// The limit can fall, and the other servers do not report when they grow. So a server polls while
// it holds much.
void Server::CheckMemory() {
  if (!std::exchange(is_polling_memory_, true)) {
    executor_->PostAfter(kMemoryPollUs, alive_.Guard([this] {
      is_polling_memory_ = false;
      if (slot_->held_bytes >= 16 * kMemoryStepBytes) CheckMemory();
    }));
  }
  if (!MustCut() || std::exchange(cut_posted_, true)) return;
  // The connection that reports the change is still running, so a later task closes connections.
  executor_->Post(alive_.Guard([this] {
    cut_posted_ = false;
    CutLargest();
  }));
}

void Server::CutLargest() {
  std::unordered_map<size_t, size_t> bytes_by_consumer;
  for (const auto& [number, connection] : connections_) {
    bytes_by_consumer[connection->consumer()] += connection->reported_held_bytes();
  }
  // Otherwise thousands of small connections would make anybody's one large request the largest.
  // Stalled clients come next, because one that reads slowly may hold just as much.
  const auto rank = [&](const auto& entry) {
    const Connection& connection = *entry.second;
    const size_t held_bytes = connection.reported_held_bytes();
    return std::tuple(held_bytes > 0, bytes_by_consumer[connection.consumer()],
                      connection.IsStalled(), held_bytes);
  };
  while (MustCut()) {
    Connection& largest = *std::ranges::max_element(connections_, {}, rank)->second;
    bytes_by_consumer[largest.consumer()] -= largest.reported_held_bytes();
    largest.Close(
        ResourceExhausted(
            "all clients together hold too much memory, and this client holds the most"),
        {.word = close_reasons::kMemoryLimit,
         .detail = "the client does not read its responses, or does not finish its requests"});
  }
}

void Server::Drain(uint64_t grace_us, std::function<void()> on_drained) {
  StopAccepting();
  on_drained_ = std::move(on_drained);
  if (connections_.empty()) {
    executor_->Post(alive_.Guard([this] {
      if (on_drained_) std::exchange(on_drained_, {})();
    }));
    return;
  }
  for (const auto& [number, connection] : connections_) connection->StartDrain();
  cut_timer_ = executor_->PostAfter(grace_us, [this] { CutAll(); });
}

void Server::CutAll() {
  cut_timer_ = {};
  for (const auto& [number, connection] : connections_) {
    connection->Close(Unavailable("the server is shutting down"));
  }
}

}  // namespace keel::net
