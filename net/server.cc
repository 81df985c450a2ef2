#include "net/server.h"

#include <algorithm>
#include <utility>

#include "net/close_reasons.h"

namespace keel::net {

namespace {

// This is smaller than a client's buffer, so that one read cannot delay the other connections for
// long.
constexpr size_t kServerReceiveBytes = 16 * 1024;
// This pause limits all connections that send wasteful frames to about 5% of the thread's time
// together.
constexpr uint64_t kSlowReadsPauseUs = 5'000;

}  // namespace

Result<std::unique_ptr<Server>> Server::Start(EventLoop* executor, ServerOptions options,
                                              Tables tables) {
  std::unique_ptr<Server> server(new Server(executor, std::move(options), tables));
  Server* const self = server.get();
  auto listener = TcpListener::Listen(
      executor,
      {.address = self->options_.address,
       .on_failed = self->options_.on_accept_failed,
       .tls = self->options_.tls},
      [self](std::unique_ptr<ByteStream> stream) { self->OnAccept(std::move(stream)); });
  if (!listener.ok()) return listener.status();
  self->listener_ = std::move(listener).value();
  self->address_ = self->listener_->address();
  return server;
}

Server::Server(EventLoop* executor, ServerOptions options, Tables tables)
    : executor_(executor),
      options_(std::move(options)),
      tables_(tables),
      receive_buffer_(kServerReceiveBytes),
      turns_(executor, &executor->clock()),
      slow_reads_(executor, &executor->clock(), kSlowReadsPauseUs) {}

Server::~Server() {
  executor_->Cancel(cut_timer_);
  listener_.reset();
  on_drained_ = nullptr;
  connections_.clear();
}

Server::Counts Server::counts() const {
  Counts counts{.accepted = accepted_, .refused = refused_, .open = connections_.size()};
  for (const auto& [number, connection] : connections_) {
    const Session::Held held = connection->held();
    counts.held.requests_bytes += held.requests_bytes;
    counts.held.answers_bytes += held.answers_bytes;
    counts.held.overhead_bytes += held.overhead_bytes;
  }
  return counts;
}

void Server::OnAccept(std::unique_ptr<ByteStream> stream) {
  if (connections_.size() >= options_.connections_max) {
    ++refused_;
    return stream->Close();
  }
  const uint64_t number = ++accepted_;
  const tls::PeerCertificate* const shown = stream->certificate();
  const std::string name = shown == nullptr ? "" : shown->common_name();
  auto make_session = [&](SessionHost* host, std::string_view peer) {
    return std::make_unique<ServerSession>(options_.session,
                                           ServerSession::Environment{.methods = tables_.methods,
                                                                      .http = tables_.http,
                                                                      .registry = &registry_,
                                                                      .host = host,
                                                                      .peer = std::string(peer),
                                                                      .certificate_name = name},
                                           executor_->clock().MonotonicUs());
  };
  connections_.emplace(
      number,
      std::make_unique<Connection>(
          std::move(stream),
          Connection::Environment{.executor = executor_,
                                  .clock = &executor_->clock(),
                                  .receive_buffer = receive_buffer_,
                                  .on_closed = [this, number](const Status&) { OnClosed(number); },
                                  .on_held = [this](ptrdiff_t change) { OnHeld(change); },
                                  .turns = &turns_,
                                  .slow_reads = &slow_reads_},
          make_session));
}

void Server::OnClosed(uint64_t number) {
  const auto found = connections_.find(number);
  if (options_.on_cut && found != connections_.end()) {
    const Session::Cut cut = found->second->cut();
    if (!cut.word.empty()) options_.on_cut(found->second->peer(), cut);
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

void Server::OnHeld(ptrdiff_t change_bytes) {
  held_bytes_ += static_cast<size_t>(change_bytes);
  if (held_bytes_ <= options_.held_bytes_max || std::exchange(cut_posted_, true)) return;
  // The connection that reports the change is still running, so a later task closes connections.
  executor_->Post(alive_.Guard([this] {
    cut_posted_ = false;
    CutLargest();
  }));
}

// Ranks stalled clients first for closing, because a client that reads slowly may hold just as much
// memory as one that has stopped reading.
static std::pair<bool, size_t> Rank(const Connection& connection) {
  return {connection.IsStalled(), connection.reported_held_bytes()};
}

void Server::CutLargest() {
  while (held_bytes_ > options_.held_bytes_max) {
    const auto largest = std::max_element(
        connections_.begin(), connections_.end(),
        [](const auto& one, const auto& other) { return Rank(*one.second) < Rank(*other.second); });
    largest->second->Close(
        ResourceExhausted(
            "all clients together hold too much memory, and this client holds the most"),
        {.word = close_reasons::kMemoryLimit,
         .detail = "the client does not read its responses, or does not finish its requests"});
  }
}

void Server::Drain(uint64_t grace_us, std::function<void()> on_drained) {
  listener_.reset();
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
