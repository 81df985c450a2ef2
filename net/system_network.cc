#include "net/system_network.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sys/socket.h>

#include <cerrno>
#include <mutex>
#include <utility>
#include <vector>

#include "net/asio_io.h"
#include "net/lifetime_token.h"
#include "net/resolve.h"
#include "net/tcp_stream.h"
#include "net/unix_socket.h"
#include "net/waiting_socket.h"

namespace keel::net {

namespace {

// A Unix socket refuses the option, and does not need it.
void SetUserTimeout(int descriptor, uint64_t timeout_us) {
  if (timeout_us == 0) return;
  const auto timeout_ms = static_cast<unsigned>(timeout_us / 1'000);
  (void)::setsockopt(descriptor, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
}

struct AcceptOperation final : Network::Operation {
  std::unique_ptr<TcpListener> listener;
};

class ConnectOperation final : public Network::Operation, private WaitingSocket {
 public:
  ConnectOperation(EventLoop* loop, Network::ConnectOptions options,
                   OnceCallback<Network::ConnectResult> done)
      : WaitingSocket(loop), loop_(loop), options_(std::move(options)), done_(std::move(done)) {
    loop_->Post(alive_.Guard([this] { options_.address.path.empty() ? Start() : OpenPath(); }));
  }

 private:
  void Start() {
    const Result<SocketAddress> to = ParseNumericAddress(options_.address);
    if (!to.ok()) return done_({.stream = to.status()});
    if (Adopt(::socket(to->storage.ss_family, SOCK_STREAM | kSocketFlags, 0)) &&
        (::connect(descriptor(), to->get(), to->size_bytes) == 0 || errno == EINPROGRESS)) {
      return WaitFor(EpollSet::kWritable);
    }
    Fail(errno);
  }

  // Connecting to a Unix socket succeeds or fails at once, so nothing waits here.
  void OpenPath() {
    const Result<int> connected = ConnectToUnixSocket(options_.address.path);
    if (connected.ok()) return Open(*connected);
    done_({.stream = connected.status(),
           .is_refused = connected.status().code() == Code::kUnavailable});
  }

  void OnReady(EpollSet::Event /*event*/) override {
    int error = 0;
    socklen_t size_bytes = sizeof(error);
    if (::getsockopt(descriptor(), SOL_SOCKET, SO_ERROR, &error, &size_bytes) != 0) error = errno;
    error == 0 ? Open(Release()) : Fail(error);
  }

  void Open(int connected) {
    SetUserTimeout(connected, options_.user_timeout_us);
    std::unique_ptr<ByteStream> stream =
        std::make_unique<TcpStream>(&loop_->io().sockets, &loop_->io().sends, connected);
    done_({.stream = std::move(stream)});
  }

  void Fail(int error) {
    Close();
    done_({.stream = SocketStatus(error, options_.context), .is_refused = error == ECONNREFUSED});
  }

  EventLoop* const loop_;
  const Network::ConnectOptions options_;
  OnceCallback<Network::ConnectResult> done_;
  LifetimeToken alive_;
};

Network::LookupResult LookUpNow(const std::string& name) {
  KEEL_ASSIGN_OR_RETURN(const std::vector<SocketAddress> found, Resolve({.host = name}));
  std::vector<std::string> hosts;
  for (const SocketAddress& each : found) hosts.push_back(each.ToAddress().host);
  return hosts;
}

}  // namespace

struct SystemNetwork::Mailbox {
  std::mutex mutex;
  EventLoop* loop = nullptr;  // null once the network is destroyed
};

struct SystemNetwork::Lookup {
  // The main function of the thread, which owns the lookup.
  static void* Run(void* argument) {
    const std::unique_ptr<Lookup> lookup(static_cast<Lookup*>(argument));
    lookup->Finish(LookUpNow(lookup->name));
    return nullptr;
  }
  void Finish(const LookupResult& result) {
    const std::lock_guard lock(mailbox->mutex);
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
  const std::lock_guard lock(mailbox_->mutex);
  mailbox_->loop = nullptr;
}

Network* SystemNetwork::Of(EventLoop* loop) { return &*loop->io().network; }

Result<Network::Listener> SystemNetwork::Listen(const ListenOptions& options,
                                                TcpListener::OnAccept on_accept) {
  const auto acceptor =
      std::make_shared<TcpAcceptor>(loop_, options.address, options.tls, std::move(on_accept));
  const auto on_socket = [acceptor, timeout_us = options.user_timeout_us](AcceptedSocket socket) {
    const int descriptor = socket.Release();
    SetUserTimeout(descriptor, timeout_us);
    acceptor->Accept(AcceptedSocket(descriptor));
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
  if (error != 0) return lookup->Finish(SocketStatus(error, "starting a thread for DNS"));
  (void)lookup.release();  // the thread owns it
  (void)::pthread_detach(thread);
}

}  // namespace keel::net
