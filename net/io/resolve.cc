#include "net/io/resolve.h"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/address.hpp>
#include <boost/asio/ip/tcp.hpp>

namespace keel::net {

bool IsNumericHost(const std::string& host) {
  boost::system::error_code error;
  (void)boost::asio::ip::make_address(host, error);
  return !error;
}

Result<std::vector<std::string>> Resolve(const std::string& host) {
  // A context without sockets and timers opens no file and starts no thread.
  boost::asio::io_context context;
  boost::system::error_code error;
  const auto entries = boost::asio::ip::tcp::resolver(context).resolve(host, /*service=*/"", error);
  if (error) {
    return Unavailable("the name \"" + host + "\" does not resolve (" + error.message() +
                       "): check its spelling, and DNS");
  }
  std::vector<std::string> hosts;
  for (const auto& entry : entries) hosts.push_back(entry.endpoint().address().to_string());
  return hosts;
}

}  // namespace keel::net
