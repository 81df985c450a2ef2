#include "net/io/tcp.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "net/io/asio_io.h"
#include "net/io/asio_socket.h"
#include "net/io/dialer.h"
#include "net/io/resolve.h"
#include "net/io/tcp_stream.h"
#include "net/io/unix_socket.h"
#include "net/lifetime_token.h"

namespace keel::net {

std::string Address::ToString() const {
  if (!path.empty()) return "unix:" + path;
  const bool is_v6 = host.find(':') != std::string::npos;
  return (is_v6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

// ---- listening ----

DetachedSocket::~DetachedSocket() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

namespace {

// Writes the port that the system chose into `endpoint`.
AsioError BindAcceptor(AsioEndpoint* endpoint, AsioAcceptor* acceptor) {
  AsioError error = OpenSocket(endpoint->protocol(), acceptor);
  if (!error) acceptor->set_option(AsioAcceptor::reuse_address(true), error);
  if (!error) acceptor->bind(*endpoint, error);
  if (!error) *endpoint = acceptor->local_endpoint(error);
  return error;
}

}  // namespace

Result<ReservedPort> ReservePort(const std::string& host) {
  KEEL_ASSIGN_OR_RETURN(AsioEndpoint endpoint, ToEndpoint({.host = host}));
  boost::asio::io_context context;
  AsioAcceptor acceptor(context.get_executor());
  AsioError error = BindAcceptor(&endpoint, &acceptor);
  if (error) return ErrnoStatus(error.value(), "cannot choose a free port");
  return ReservedPort{ToAddress(endpoint).port, DetachedSocket(acceptor.release(error))};
}

TcpAcceptor::TcpAcceptor(EventLoop* executor, const Address& address, tls::AcceptorOptions tls,
                         tls::Acceptor::OnAccept on_accept)
    : executor_(executor), on_accept_(std::move(on_accept)) {
  if (address.tls == Address::Tls::kOff) return;
  tls.allows_plain_text = address.tls == Address::Tls::kOptional;
  handshakes_ =
      std::make_unique<tls::Acceptor>(executor, &executor->clock(), std::move(tls), on_accept_);
}

void TcpAcceptor::Accept(DetachedSocket socket, std::shared_ptr<const void> ticket) {
  std::unique_ptr<ByteStream> stream = MakeTcpStream(executor_, std::move(socket));
  if (handshakes_ == nullptr) return on_accept_(std::move(stream));
  handshakes_->Accept(std::move(stream), std::move(ticket));
}

struct TcpListener::Impl {
  Impl(EventLoop* on, const Options& with, OnSocket callback)
      : executor(on),
        options(with),
        on_socket(std::move(callback)),
        acceptor(on->io().context.get_executor()) {}
  ~Impl() {
    executor->Cancel(retry);
    if (owns_file) ::unlink(options.address.path.c_str());
  }

  // Returns the address with the port that the system chose.
  [[nodiscard]] Result<Address> Open(bool listens);
  void Wait() {
    acceptor.async_wait(AsioAcceptor::wait_read,
                        alive.Guard([this](const AsioError&) { Accept(); }));
  }
  void Accept();

  EventLoop* const executor;
  const Options options;
  const OnSocket on_socket;
  AsioAcceptor acceptor;
  bool owns_file = false;  // of a Unix socket
  TimerId retry;
  LifetimeToken alive;
};

Result<Address> TcpListener::Impl::Open(bool listens) {
  Address bound = options.address;
  const bool is_unix = !bound.path.empty();
  const std::string where = "listening on " + bound.ToString();
  if (bound.tls != Address::Tls::kOff && options.tls.contexts == nullptr) {
    return FailedPrecondition(where + ": TLS needs a certificate");
  }
  if (!is_unix && !IsNumericHost(bound.host)) {
    return InvalidArgument(where + ": not a numeric address");
  }
  KEEL_ASSIGN_OR_RETURN(AsioEndpoint endpoint, ToEndpoint(bound));
  if (is_unix) KEEL_RETURN_IF_ERROR(RemoveStaleUnixSocket(executor, bound.path));
  AsioError error = BindAcceptor(&endpoint, &acceptor);
  owns_file = is_unix && !error;
  if (!error && listens) acceptor.listen(options.backlog, error);
  if (error) return is_unix ? ErrnoStatus(error.value(), where) : SocketStatus(error, where);
  if (!is_unix) bound.port = ToAddress(endpoint).port;
  return bound;
}

// Like Asio's `open`, its `accept` does not set close-on-exec: see OpenSocket.
void TcpListener::Impl::Accept() {
  const int accepted = ::accept4(acceptor.native_handle(), nullptr, nullptr, SOCK_CLOEXEC);
  if (accepted >= 0) {
    on_socket(DetachedSocket(accepted));
  } else if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED && errno != EPROTO) {
    if (options.on_failed) options.on_failed(SocketStatus(LastSystemError(), "accepting"));
    // Most likely the process has no file descriptors left; trying again at once would use all CPU
    // time.
    retry = executor->PostAfter(options.retry_us, [this] { Wait(); });
    return;
  }
  Wait();
}

Result<std::unique_ptr<TcpListener>> TcpListener::Listen(EventLoop* executor,
                                                         const Options& options,
                                                         OnAccept on_accept) {
  const auto acceptor =
      std::make_shared<TcpAcceptor>(executor, options.address, options.tls, std::move(on_accept));
  return ListenForSockets(executor, options, [acceptor](DetachedSocket socket) {
    acceptor->Accept(std::move(socket));
  });
}

Result<std::unique_ptr<TcpListener>> TcpListener::ListenForSockets(EventLoop* executor,
                                                                   const Options& options,
                                                                   OnSocket on_socket) {
  auto impl = std::make_unique<Impl>(executor, options, std::move(on_socket));
  KEEL_ASSIGN_OR_RETURN(Address bound, impl->Open(/*listens=*/true));
  impl->Wait();
  return std::unique_ptr<TcpListener>(new TcpListener(std::move(impl), std::move(bound)));
}

Status TcpListener::CheckAddress(EventLoop* executor, Address address) {
  address.tls = Address::Tls::kOff;
  Impl probe(executor, {.address = std::move(address)}, nullptr);
  const Result<Address> bound = probe.Open(/*listens=*/false);
  return bound.ok() ? Status() : bound.status();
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
               {.addresses = {address}}, [done = std::move(on_connect)](Dialer::Outcome outcome) {
                 done(std::move(outcome.stream));
               }) {}

  Dialer dialer;
};

TcpConnector::TcpConnector(EventLoop* executor, const Address& address, OnConnect on_connect,
                           tls::Client* tls)
    : impl_(std::make_unique<Impl>(executor, address, std::move(on_connect), tls)) {}

TcpConnector::~TcpConnector() = default;

bool TcpConnector::is_resolving() const { return impl_->dialer.is_resolving(); }

}  // namespace keel::net
