#include "net/io/system_network.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sys/socket.h>

#include <boost/asio/error.hpp>
#include <cerrno>
#include <utility>

#include "base/mutex.h"
#include "net/io/asio_io.h"
#include "net/io/asio_socket.h"
#include "net/io/resolve.h"
#include "net/io/tcp_stream.h"
#include "net/lifetime_token.h"

namespace keel::net {

namespace {

// A Unix socket refuses the option, and does not need it.
void SetUserTimeout(const DetachedSocket& socket, uint64_t timeout_us) {
  if (timeout_us == 0) return;
  const auto timeout_ms = static_cast<unsigned>(timeout_us / 1'000);
  (void)::setsockopt(socket.descriptor(), IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms,
                     sizeof(timeout_ms));
}

struct AcceptOperation final : Network::Operation {
  std::unique_ptr<TcpListener> listener;
};

class ConnectOperation final : public Network::Operation {
 public:
  ConnectOperation(EventLoop* loop, Network::ConnectOptions options,
                   OnceCallback<Network::ConnectResult> done)
      : loop_(loop),
        options_(std::move(options)),
        done_(std::move(done)),
        socket_(loop->io().context.get_executor()) {
    loop_->Post(alive_.Guard([this] { Start(); }));
  }

 private:
  void Start() {
    const Result<AsioEndpoint> to = ToEndpoint(options_.address);
    if (!to.ok()) return done_({.stream = to.status()});
    if (const AsioError error = OpenSocket(to->protocol(), &socket_)) return Fail(error);
    socket_.async_connect(*to, alive_.Guard([this](const AsioError& error) { Finish(error); }));
  }

  void Finish(AsioError error) {
    // If the backlog of a Unix socket is full, Asio reports success although it has no connection.
    if (!error && is_unix()) (void)socket_.remote_endpoint(error);
    if (error) return Fail(error);
    DetachedSocket connected(socket_.release(error));
    SetUserTimeout(connected, options_.user_timeout_us);
    done_({.stream = MakeTcpStream(loop_, std::move(connected))});
  }

  void Fail(const AsioError& error) {
    AsioError ignored;
    socket_.close(ignored);
    const bool is_refused =
        error == boost::asio::error::connection_refused || (is_unix() && error.value() == ENOENT);
    // Other errors of a file, such as a missing permission, keep their code: no retry mends them.
    const bool is_about_file =
        is_unix() && !is_refused && error != boost::asio::error::not_connected;
    done_({.stream = is_about_file ? ErrnoStatus(error.value(), options_.context)
                                   : SocketStatus(error, options_.context),
           .is_refused = is_refused});
  }

  [[nodiscard]] bool is_unix() const { return !options_.address.path.empty(); }

  EventLoop* const loop_;
  const Network::ConnectOptions options_;
  OnceCallback<Network::ConnectResult> done_;
  AsioSocket socket_;
  LifetimeToken alive_;
};

}  // namespace

struct SystemNetwork::Mailbox {
  Mutex mutex;
  EventLoop* loop KEEL_GUARDED_BY(mutex) = nullptr;  // null once the network is destroyed
};

struct SystemNetwork::Lookup {
  // The main function of the thread, which owns the lookup.
  static void* Run(void* argument) {
    const std::unique_ptr<Lookup> lookup(static_cast<Lookup*>(argument));
    lookup->Finish(Resolve(lookup->name));
    return nullptr;
  }
  void Finish(const LookupResult& result) {
    const MutexLock lock(&mailbox->mutex);
    if (mailbox->loop == nullptr) return;
    mailbox->loop->Post([callback = std::move(done), result]() mutable { callback(result); });
  }

  std::string name;
  OnceCallback<LookupResult> done;
  std::shared_ptr<Mailbox> mailbox;
};

SystemNetwork::SystemNetwork(EventLoop* loop) : loop_(loop), mailbox_(std::make_shared<Mailbox>()) {
  mailbox_->loop = loop;
}

SystemNetwork::~SystemNetwork() {
  const MutexLock lock(&mailbox_->mutex);
  mailbox_->loop = nullptr;
}

Network* SystemNetwork::Of(EventLoop* loop) { return &*loop->io().network; }

Result<Network::Listener> SystemNetwork::Listen(const ListenOptions& options,
                                                TcpListener::OnAccept on_accept) {
  const auto acceptor =
      std::make_shared<TcpAcceptor>(loop_, options.address, options.tls, std::move(on_accept));
  const auto on_socket = [acceptor, timeout_us = options.user_timeout_us](DetachedSocket socket) {
    SetUserTimeout(socket, timeout_us);
    acceptor->Accept(std::move(socket));
  };
  auto operation = std::make_unique<AcceptOperation>();
  KEEL_ASSIGN_OR_RETURN(operation->listener,
                        TcpListener::ListenForSockets(
                            loop_, {.address = options.address, .tls = options.tls}, on_socket));
  const Address bound = operation->listener->address();
  return Listener{.address = bound, .accepting = std::move(operation)};
}

std::unique_ptr<Network::Operation> SystemNetwork::Connect(const ConnectOptions& options,
                                                           OnceCallback<ConnectResult> done) {
  return std::make_unique<ConnectOperation>(loop_, options, std::move(done));
}

// std::thread would throw if the process may have no more threads.
void SystemNetwork::LookUp(const std::string& name, OnceCallback<LookupResult> done) {
  auto lookup =
      std::make_unique<Lookup>(Lookup{.name = name, .done = std::move(done), .mailbox = mailbox_});
  pthread_t thread{};
  const int error = ::pthread_create(&thread, nullptr, &Lookup::Run, lookup.get());
  if (error != 0) {
    return lookup->Finish(
        SocketStatus({error, boost::system::system_category()}, "starting a thread for DNS"));
  }
  (void)lookup.release();  // the thread owns it
  (void)::pthread_detach(thread);
}

}  // namespace keel::net
