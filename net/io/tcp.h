// TCP on an EventLoop, with Asio's sockets: listening, connecting, and the ByteStream of an open
// connection, with or without TLS. An address can also be a Unix socket.
//
// Sockets are non-blocking and send without delay (TCP_NODELAY). Everything runs on the given
// executor, which must outlive these objects. A listener needs a numeric address; a connector also
// resolves names. This header does not include Asio.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/result.h"
#include "net/byte_stream.h"
#include "net/io/event_loop.h"
#include "net/tls/acceptor.h"
#include "net/tls/client.h"

namespace keel::net {

struct Address {
  std::string host = "127.0.0.1";
  // When listening, 0 lets the system choose a port.
  uint16_t port = 0;
  // If set, the address is the Unix socket at this path, and host and port are unused.
  std::string path = {};
  // A listener for which TLS is optional serves plain text at the same port.
  enum class Tls : uint8_t { kOff, kOn, kOptional };
  Tls tls = Tls::kOff;

  [[nodiscard]] std::string ToString() const;
  friend bool operator==(const Address&, const Address&) = default;
};

// Owns a socket that no event loop serves, so it may move to another thread.
class DetachedSocket {
 public:
  explicit DetachedSocket(int descriptor) : descriptor_(descriptor) {}
  DetachedSocket(DetachedSocket&& other) noexcept : descriptor_(other.Release()) {}
  ~DetachedSocket();

  [[nodiscard]] int descriptor() const { return descriptor_; }
  [[nodiscard]] int Release() { return std::exchange(descriptor_, -1); }

 private:
  int descriptor_;
};

// A port that the system has chosen. While `socket` is open, the system gives it to nobody else,
// but a TcpListener can use it.
struct ReservedPort {
  uint16_t port = 0;
  DetachedSocket socket;
};
[[nodiscard]] Result<ReservedPort> ReservePort(const std::string& host);

// Makes streams of accepted sockets, after their handshake if the address has TLS.
class TcpAcceptor {
 public:
  TcpAcceptor(EventLoop* executor, const Address& address, tls::AcceptorOptions tls,
              tls::Acceptor::OnAccept on_accept);

  // Holds `ticket` until the handshake has ended.
  void Accept(DetachedSocket socket, std::shared_ptr<const void> ticket = nullptr);

 private:
  EventLoop* const executor_;
  const tls::Acceptor::OnAccept on_accept_;
  std::unique_ptr<tls::Acceptor> handshakes_;  // null without TLS
};

// Accepts connections until it is destroyed. When the process has no file descriptors left, the
// listener waits and tries again. It creates the file of a Unix socket, and its destructor removes
// it.
class TcpListener {
 public:
  struct Options {
    Address address;
    int backlog = 1024;
    uint64_t retry_us = 100'000;
    // Called each time accept fails, before the listener waits; may be empty. The listener must
    // outlive the call.
    std::function<void(const Status&)> on_failed;
    // For an address with TLS: connections are accepted once their handshake is done.
    tls::AcceptorOptions tls = {};
  };
  using OnAccept = std::function<void(std::unique_ptr<ByteStream>)>;

  [[nodiscard]] static Result<std::unique_ptr<TcpListener>> Listen(EventLoop* executor,
                                                                   const Options& options,
                                                                   OnAccept on_accept);
  // Listens for a caller that passes the sockets to a TcpAcceptor itself.
  using OnSocket = std::function<void(DetachedSocket)>;
  [[nodiscard]] static Result<std::unique_ptr<TcpListener>> ListenForSockets(EventLoop* executor,
                                                                             const Options& options,
                                                                             OnSocket on_socket);
  // Fails if the address cannot be bound. It does not listen, because the system would accept
  // connections meanwhile, and then reset them.
  [[nodiscard]] static Status CheckAddress(EventLoop* executor, Address address);
  TcpListener(const TcpListener&) = delete;
  TcpListener& operator=(const TcpListener&) = delete;
  ~TcpListener();

  // The address with the port that the system chose.
  [[nodiscard]] const Address& address() const { return address_; }

 private:
  struct Impl;
  TcpListener(std::unique_ptr<Impl> impl, Address address);

  std::unique_ptr<Impl> impl_;
  Address address_;
};

// One attempt to connect. The destructor cancels the attempt.
class TcpConnector {
 public:
  using OnConnect = std::function<void(Result<std::unique_ptr<ByteStream>>)>;

  // `on_connect` is called once, in a later task, unless the connector is destroyed first. An
  // address with TLS needs `tls`, which must outlive the connector.
  TcpConnector(EventLoop* executor, const Address& address, OnConnect on_connect,
               tls::Client* tls = nullptr);
  TcpConnector(const TcpConnector&) = delete;
  TcpConnector& operator=(const TcpConnector&) = delete;
  ~TcpConnector();

  // True while the host's name is being resolved.
  [[nodiscard]] bool is_resolving() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace keel::net
