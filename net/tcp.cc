#include "net/tcp.h"

#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/post.hpp>
#include <cerrno>
#include <utility>
#include <vector>

#include "net/asio_io.h"
#include "net/lifetime_token.h"
#include "net/resolve.h"
#include "net/tcp_stream.h"
#include "net/unix_socket.h"

namespace keel::net {

namespace {

constexpr int kSocketFlags = SOCK_NONBLOCK | SOCK_CLOEXEC;

Status SocketStatus(int error_number, std::string_view context) {
  return Unavailable(std::string(ErrnoStatus(error_number, context).message()));
}

}  // namespace

// Owns a socket that listens or connects, and waits for its events.
class WaitingSocket : private EpollSet::Member {
 public:
  explicit WaitingSocket(EventLoop* executor) : set_(&executor->io().sockets) {}
  ~WaitingSocket() override { Close(); }

  // Returns false if `descriptor` is negative.
  bool Adopt(int descriptor) {
    descriptor_ = descriptor;
    if (is_open()) id_ = set_->Add(descriptor, this);
    return is_open();
  }
  [[nodiscard]] int Release() {
    set_->Remove(id_);
    return std::exchange(descriptor_, -1);
  }
  void Close() {
    if (is_open()) ::close(Release());
  }
  void WaitFor(EpollSet::Event event) { set_->WaitFor(id_, event); }
  [[nodiscard]] int descriptor() const { return descriptor_; }
  [[nodiscard]] bool is_open() const { return descriptor_ >= 0; }

 private:
  EpollSet* const set_;
  int descriptor_ = -1;
  EpollSet::Id id_;
};

std::string Address::ToString() const {
  if (!path.empty()) return "unix:" + path;
  const bool is_v6 = host.find(':') != std::string::npos;
  return (is_v6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

// ---- listening ----

AcceptedSocket::~AcceptedSocket() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

TcpAcceptor::TcpAcceptor(EventLoop* executor, const Address& address, tls::AcceptorOptions tls,
                         tls::Acceptor::OnAccept on_accept)
    : executor_(executor), on_accept_(std::move(on_accept)) {
  if (address.tls == Address::Tls::kOff) return;
  tls.allows_plain_text = address.tls == Address::Tls::kOptional;
  handshakes_ =
      std::make_unique<tls::Acceptor>(executor, &executor->clock(), std::move(tls), on_accept_);
}

void TcpAcceptor::Accept(AcceptedSocket socket, std::shared_ptr<const void> ticket) {
  auto stream = std::make_unique<TcpStream>(&executor_->io().sockets, &executor_->io().sends,
                                            socket.Release());
  if (handshakes_ == nullptr) return on_accept_(std::move(stream));
  handshakes_->Accept(std::move(stream), std::move(ticket));
}

struct TcpListener::Impl final : WaitingSocket {
  Impl(EventLoop* on, const Options& with, OnSocket callback)
      : WaitingSocket(on), executor(on), options(with), on_socket(std::move(callback)) {}
  ~Impl() override {
    executor->Cancel(retry);
    if (is_open() && !options.address.path.empty()) RemoveUnixSocket(options.address.path);
  }

  // Returns the address with the port that the system chose.
  [[nodiscard]] Result<Address> Open();
  void OnReady(EpollSet::Event event) override;

  EventLoop* const executor;
  const Options options;
  const OnSocket on_socket;
  TimerId retry;
};

Result<Address> TcpListener::Impl::Open() {
  Address bound = options.address;
  const std::string where = "listening on " + bound.ToString();
  if (bound.tls != Address::Tls::kOff && options.tls.contexts == nullptr) {
    return FailedPrecondition(where + ": TLS needs a certificate");
  }
  if (!bound.path.empty()) {
    KEEL_ASSIGN_OR_RETURN(const int listening, ListenOnUnixSocket(bound.path, options.backlog));
    Adopt(listening);
    return bound;
  }
  Result<SocketAddress> local = ParseNumericAddress(bound);
  if (!local.ok()) return InvalidArgument(where + ": not a numeric address");
  const int on = 1;
  if (!Adopt(::socket(local->storage.ss_family, SOCK_STREAM | kSocketFlags, 0)) ||
      ::setsockopt(descriptor(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
      ::bind(descriptor(), local->get(), local->size_bytes) != 0 ||
      ::listen(descriptor(), options.backlog) != 0 ||
      ::getsockname(descriptor(), local->get(), &local->size_bytes) != 0) {
    return SocketStatus(errno, where);
  }
  bound.port = local->ToAddress().port;
  return bound;
}

void TcpListener::Impl::OnReady(EpollSet::Event /*event*/) {
  const int accepted = ::accept4(descriptor(), nullptr, nullptr, kSocketFlags);
  const int error = errno;
  if (accepted >= 0) {
    on_socket(AcceptedSocket(accepted));
  } else if (error != EAGAIN && error != EINTR && error != ECONNABORTED && error != EPROTO) {
    if (options.on_failed) options.on_failed(SocketStatus(error, "accepting"));
    // Most likely the process has no file descriptors left; trying again at once would use all CPU
    // time.
    retry = executor->PostAfter(options.retry_us, [this] { WaitFor(EpollSet::kReadable); });
    return;
  }
  WaitFor(EpollSet::kReadable);
}

Result<std::unique_ptr<TcpListener>> TcpListener::Listen(EventLoop* executor,
                                                         const Options& options,
                                                         OnAccept on_accept) {
  const auto acceptor =
      std::make_shared<TcpAcceptor>(executor, options.address, options.tls, std::move(on_accept));
  return ListenForSockets(executor, options, [acceptor](AcceptedSocket socket) {
    acceptor->Accept(std::move(socket));
  });
}

Result<std::unique_ptr<TcpListener>> TcpListener::ListenForSockets(EventLoop* executor,
                                                                   const Options& options,
                                                                   OnSocket on_socket) {
  auto impl = std::make_unique<Impl>(executor, options, std::move(on_socket));
  KEEL_ASSIGN_OR_RETURN(Address bound, impl->Open());
  impl->WaitFor(EpollSet::kReadable);
  return std::unique_ptr<TcpListener>(new TcpListener(std::move(impl), std::move(bound)));
}

TcpListener::TcpListener(std::unique_ptr<Impl> impl, Address address)
    : impl_(std::move(impl)), address_(std::move(address)) {}

TcpListener::~TcpListener() = default;

// ---- connecting ----

struct TcpConnector::Impl final : WaitingSocket {
  Impl(EventLoop* on, Address to, OnConnect callback, tls::Client* client)
      : WaitingSocket(on),
        executor(on),
        on_connect(std::move(callback)),
        tls(client),
        address(std::move(to)) {}

  void Start();
  void ConnectToPath();
  void ResolveName();
  // Tries the next of the host's addresses. `error` says why the previous one has failed.
  void ConnectToNext(int error = 0);
  void OnReady(EpollSet::Event event) override;
  // Continues once the socket is connected.
  void Open(int connected);
  // Calls `on_connect` once. The callback may destroy the connector.
  void Complete(Result<std::unique_ptr<ByteStream>> outcome) {
    const OnConnect callback = std::exchange(on_connect, {});
    callback(std::move(outcome));
  }

  EventLoop* const executor;
  OnConnect on_connect;
  tls::Client* const tls;
  const Address address;
  std::vector<SocketAddress> candidates;
  size_t next_candidate = 0;
  bool refused = false;
  bool is_resolving = false;
  std::unique_ptr<tls::Handshake> handshake;
  LifetimeToken alive;
};

void TcpConnector::Impl::Open(int connected) {
  auto stream =
      std::make_unique<TcpStream>(&executor->io().sockets, &executor->io().sends, connected);
  if (address.tls == Address::Tls::kOff)
    return Complete(std::unique_ptr<ByteStream>(std::move(stream)));
  const std::string where = address.ToString();
  if (tls == nullptr) {
    return Complete(FailedPrecondition("connecting to " + where + ": no TLS options are set"));
  }
  handshake = tls->Connect(executor, std::move(stream), address.host, where,
                           [this, where](Result<std::unique_ptr<ByteStream>> opened) {
                             if (opened.ok()) return Complete(std::move(opened));
                             Complete(opened.status().WithContext("connecting to " + where));
                           });
}

void TcpConnector::Impl::Start() {
  if (!address.path.empty()) return ConnectToPath();
  const Result<SocketAddress> numeric = ParseNumericAddress(address);
  if (!numeric.ok()) return ResolveName();
  candidates = {*numeric};
  ConnectToNext();
}

// Connecting to a Unix socket succeeds or fails at once, so nothing waits here.
void TcpConnector::Impl::ConnectToPath() {
  const Result<int> connected = ConnectToUnixSocket(address.path);
  refused = !connected.ok() && connected.status().code() == Code::kUnavailable;
  connected.ok() ? Open(*connected) : Complete(connected.status());
}

void TcpConnector::Impl::ResolveName() {
  auto done = alive.Guard([this](Result<std::vector<SocketAddress>> found) {
    is_resolving = false;
    if (!found.ok()) {
      return Complete(found.status().WithContext("connecting to " + address.ToString()));
    }
    candidates = *std::move(found);
    ConnectToNext();
  });
  is_resolving = true;
  auto& resolver = executor->io().resolver;
  if (!resolver.has_value()) resolver.emplace(1);
  // While DNS is slow, attempts time out faster than it answers, so cancelled ones are skipped.
  boost::asio::post(*resolver, [on = executor, name = address, attempt = alive.Watch(), done] {
    if (attempt.expired()) return;
    on->Post([then = done, found = Resolve(name)]() mutable { then(std::move(found)); });
  });
}

void TcpConnector::Impl::ConnectToNext(int error) {
  while (next_candidate < candidates.size()) {
    const SocketAddress& to = candidates[next_candidate++];
    if (Adopt(::socket(to.storage.ss_family, SOCK_STREAM | kSocketFlags, 0)) &&
        (::connect(descriptor(), to.get(), to.size_bytes) == 0 || errno == EINPROGRESS)) {
      return WaitFor(EpollSet::kWritable);
    }
    error = errno;
    Close();
  }
  refused = error == ECONNREFUSED;
  Complete(SocketStatus(error, "connecting to " + address.ToString()));
}

void TcpConnector::Impl::OnReady(EpollSet::Event /*event*/) {
  int error = 0;
  socklen_t size_bytes = sizeof(error);
  if (::getsockopt(descriptor(), SOL_SOCKET, SO_ERROR, &error, &size_bytes) != 0) error = errno;
  if (error == 0) return Open(Release());
  Close();
  ConnectToNext(error);
}

TcpConnector::TcpConnector(EventLoop* executor, const Address& address, OnConnect on_connect,
                           tls::Client* tls)
    : impl_(std::make_unique<Impl>(executor, address, std::move(on_connect), tls)) {
  executor->Post(impl_->alive.Guard([this] { impl_->Start(); }));
}

TcpConnector::~TcpConnector() = default;

bool TcpConnector::refused() const { return impl_->refused; }
bool TcpConnector::is_resolving() const { return impl_->is_resolving; }

}  // namespace keel::net
