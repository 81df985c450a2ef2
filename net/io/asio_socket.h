// Asio's sockets and endpoints as net/ uses them: one type serves both TCP and Unix sockets. Only
// .cc files include this header. No state; any thread.
#pragma once

#include <sys/socket.h>

#include <boost/asio/basic_socket_acceptor.hpp>
#include <boost/asio/basic_stream_socket.hpp>
#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/system/error_code.hpp>
#include <cerrno>
#include <string_view>

#include "base/result.h"
#include "net/io/tcp.h"

namespace keel::net {

using AsioError = boost::system::error_code;
using AsioProtocol = boost::asio::generic::stream_protocol;
using AsioEndpoint = AsioProtocol::endpoint;
using AsioSocket =
    boost::asio::basic_stream_socket<AsioProtocol, boost::asio::io_context::executor_type>;
using AsioAcceptor =
    boost::asio::basic_socket_acceptor<AsioProtocol, boost::asio::io_context::executor_type>;

// Fails with INVALID_ARGUMENT if the host is not numeric, or if the path is too long.
[[nodiscard]] Result<AsioEndpoint> ToEndpoint(const Address& address);
// `endpoint` must not be a Unix socket.
[[nodiscard]] Address ToAddress(const AsioEndpoint& endpoint);

// Returns UNAVAILABLE with the system's text for the error.
[[nodiscard]] Status SocketStatus(const AsioError& error, std::string_view context);
[[nodiscard]] inline AsioError LastSystemError() {
  return {errno, boost::system::system_category()};
}

// Gives `detached` to Asio's `socket`, whose calls then never block.
template <class Protocol, class Socket>
[[nodiscard]] AsioError AttachSocket(const Protocol& protocol, DetachedSocket detached,
                                     Socket* socket) {
  AsioError error;
  socket->assign(protocol, detached.descriptor(), error);
  if (error) return error;
  (void)detached.Release();
  socket->non_blocking(true, error);
  return error;
}

// Asio's own `open` does not set close-on-exec, and setting it afterwards is too late if another
// thread starts a program in between. That program would keep the connection or the port open.
template <class Protocol, class Socket>
[[nodiscard]] AsioError OpenSocket(const Protocol& protocol, Socket* socket) {
  const int descriptor =
      ::socket(protocol.family(), protocol.type() | SOCK_CLOEXEC, protocol.protocol());
  if (descriptor < 0) return LastSystemError();
  return AttachSocket(protocol, DetachedSocket(descriptor), socket);
}

}  // namespace keel::net
