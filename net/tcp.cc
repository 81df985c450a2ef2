#include "net/tcp.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "net/asio_io.h"
#include "net/dialer.h"
#include "net/resolve.h"
#include "net/tcp_stream.h"
#include "net/unix_socket.h"
#include "net/waiting_socket.h"

namespace keel::net {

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

struct TcpConnector::Impl {
  Impl(EventLoop* executor, const Address& address, OnConnect on_connect, tls::Client* tls)
      : dialer({.executor = executor,
                .network = SystemNetwork::Of(executor),
                .names = &*executor->io().names,
                .tls = tls},
               {.addresses = {address}},
               [this, done = std::move(on_connect)](Dialer::Outcome outcome) {
                 refused = outcome.is_refused;
                 done(std::move(outcome.stream));
               }) {}

  Dialer dialer;
  bool refused = false;
};

TcpConnector::TcpConnector(EventLoop* executor, const Address& address, OnConnect on_connect,
                           tls::Client* tls)
    : impl_(std::make_unique<Impl>(executor, address, std::move(on_connect), tls)) {}

TcpConnector::~TcpConnector() = default;

bool TcpConnector::refused() const { return impl_->refused; }
bool TcpConnector::is_resolving() const { return impl_->dialer.is_resolving(); }

}  // namespace keel::net
