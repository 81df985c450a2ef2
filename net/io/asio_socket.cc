#include "net/io/asio_socket.h"

#include <sys/un.h>

#include <algorithm>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <cstring>
#include <string>

namespace keel::net {

Result<AsioEndpoint> ToEndpoint(const Address& address) {
  constexpr size_t kPathBytesMax = sizeof(sockaddr_un::sun_path) - 1;
  if (address.path.size() > kPathBytesMax) {
    return InvalidArgument(address.ToString() + " has " + std::to_string(address.path.size()) +
                           " characters, and the system takes " + std::to_string(kPathBytesMax) +
                           ": choose a shorter path");
  }
  if (!address.path.empty()) {
    return AsioEndpoint(boost::asio::local::stream_protocol::endpoint(address.path));
  }
  AsioError error;
  const boost::asio::ip::address ip = boost::asio::ip::make_address(address.host, error);
  if (!error) return AsioEndpoint(boost::asio::ip::tcp::endpoint(ip, address.port));
  return InvalidArgument("invalid address " + address.host + ": want a numeric IP address");
}

Address ToAddress(const AsioEndpoint& endpoint) {
  boost::asio::ip::tcp::endpoint ip;
  std::memcpy(ip.data(), endpoint.data(), std::min(endpoint.size(), ip.capacity()));
  return {.host = ip.address().to_string(), .port = ip.port()};
}

Status SocketStatus(const AsioError& error, std::string_view context) {
  return Unavailable(std::string(context) + ": " + error.message());
}

}  // namespace keel::net
