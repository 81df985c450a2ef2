#include "net/io/unix_socket.h"

#include <sys/stat.h>
#include <unistd.h>

#include <boost/asio/buffer.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/generic/datagram_protocol.hpp>

#include "net/io/asio_io.h"
#include "net/io/asio_socket.h"

namespace keel::net {

Status RemoveStaleUnixSocket(EventLoop* loop, const std::string& path) {
  struct stat found{};
  if (::lstat(path.c_str(), &found) != 0) return {};
  if (!S_ISSOCK(found.st_mode)) {
    return FailedPrecondition(path + " exists and is not a socket: choose another path");
  }
  KEEL_ASSIGN_OR_RETURN(const AsioEndpoint endpoint, ToEndpoint({.path = path}));
  AsioSocket probe(loop->io().context.get_executor());
  AsioError error = OpenSocket(endpoint.protocol(), &probe);
  if (!error) probe.connect(endpoint, error);
  // Any other error may come from a process that is busy or that belongs to another user.
  if (error != boost::asio::error::connection_refused) {
    return FailedPrecondition("listening on unix:" + path +
                              ": another process listens there; stop it, or choose another path");
  }
  ::unlink(path.c_str());
  return {};
}

Status SendToUnixSocket(EventLoop* loop, const std::string& path, std::string_view message) {
  using Datagrams = boost::asio::generic::datagram_protocol;
  const std::string name = path.starts_with('@') ? '\0' + path.substr(1) : path;
  KEEL_ASSIGN_OR_RETURN(const AsioEndpoint endpoint, ToEndpoint({.path = name}));
  const Datagrams::endpoint to(endpoint.data(), endpoint.size());
  Datagrams::socket socket(loop->io().context.get_executor());
  AsioError error = OpenSocket(to.protocol(), &socket);
  if (!error) socket.send_to(boost::asio::buffer(message.data(), message.size()), to, 0, error);
  return error ? ErrnoStatus(error.value(), "sending to unix:" + path) : Status();
}

}  // namespace keel::net
