#include "tools/keelctl/setup/local_member.h"

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <filesystem>

#include "net/io/resolve.h"
#include "net/io/url.h"
#include "server/node/members/membership.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

Status LocalMember::Read(const FlagValues& flags) {
  if (flags.IsSet("name")) name = flags.Text("name");
  if (!node::IsPlainName(name)) {
    return InvalidArgument(Quote(name) +
                           " cannot be a member's name: give --name up to 64 letters, digits, "
                           "dots, hyphens and underscores");
  }
  int64_t port = peer_port;
  if (flags.IsSet("address")) {
    KEEL_ASSIGN_OR_RETURN(const net::Address address, ParseMemberAddress(flags.Text("address")));
    if (address.host != host) listen_host.clear();
    if (address.port != client_port) port = address.port + 1;
    host = address.host;
    client_port = address.port;
  }
  if (host.empty()) {
    std::error_code ignored;
    const std::string directory =
        flags.IsSet("dir") ? std::filesystem::weakly_canonical(flags.Text("dir"), ignored).string()
                           : "/etc/keel";
    return InvalidArgument(
        "there is no member in " + directory +
        " yet: give --address HOST, at which clients and other members reach this host");
  }
  if (flags.IsSet("peer-port")) port = flags.Integer("peer-port");
  if (port < 1 || port > UINT16_MAX || port == client_port)
    return InvalidArgument("--peer-port must be from 1 to 65535, and differ from the client port");
  peer_port = static_cast<uint16_t>(port);
  return ChooseListenHost(flags);
}

Status LocalMember::ChooseListenHost(const FlagValues& flags) {
  if (flags.IsSet("listen")) listen_host = flags.Text("listen");
  if (!listen_host.empty()) return {};
  listen_host = net::IsNumericHost(host) ? host : host == "localhost" ? "127.0.0.1" : "0.0.0.0";
  const auto found = net::Resolve(host);
  if (!found.ok()) return found.status().WithContext("the member's address");
  const auto is_ipv6 = [](const std::string& ip) { return ip.find(':') != std::string::npos; };
  if (listen_host == "0.0.0.0" && std::ranges::all_of(*found, is_ipv6)) listen_host = "::";
  return {};
}

Status LocalMember::CheckPorts() const {
  namespace ip = boost::asio::ip;
  boost::asio::io_context io;
  for (const uint16_t port : {client_port, peer_port}) {
    boost::system::error_code error;
    const ip::tcp::endpoint endpoint(ip::make_address(listen_host, error), port);
    ip::tcp::acceptor acceptor(io);
    if (!error) acceptor.open(endpoint.protocol(), error);
    if (!error) acceptor.set_option(ip::tcp::acceptor::reuse_address(true), error);
    if (!error) acceptor.bind(endpoint, error);
    if (!error) continue;
    return FailedPrecondition(
        "cannot listen at " + HttpsUrl(listen_host, port) + " (" + error.message() + "): " +
        (error == boost::asio::error::address_in_use
             ? "stop the program that uses the port, or choose another with --address HOST:PORT"
             : "give an address of this host, or behind NAT add --listen 0.0.0.0"));
  }
  return {};
}

std::string LocalMember::client_url() const { return HttpsUrl(host, client_port); }
std::string LocalMember::peer_url() const { return HttpsUrl(host, peer_port); }

Result<net::Address> ParseMemberAddress(const std::string& text) {
  const bool needs_brackets = net::IsNumericHost(text) && text.find(':') != std::string::npos;
  KEEL_ASSIGN_OR_RETURN(
      net::Address address,
      net::ParseUrl(needs_brackets ? "[" + text + "]" : text,
                    {.scheme_optional = true, .allows_unix = false, .default_port = 2379}));
  if (address.host != "0.0.0.0" && address.host != "::") return address;
  return InvalidArgument("nobody can reach a member at " + text + ": give its real address");
}

std::string HttpsUrl(const std::string& host, uint16_t port) {
  return "https://" + net::Address{.host = host, .port = port}.ToString();
}

Result<std::string> FindOwnHost(const net::Address& other) {
  namespace ip = boost::asio::ip;
  KEEL_ASSIGN_OR_RETURN(const auto hosts, net::Resolve(other.host));
  boost::asio::io_context io;
  for (const std::string& host : hosts) {
    boost::system::error_code error;
    ip::udp::socket socket(io);
    socket.connect({ip::make_address(host, error), other.port}, error);
    if (!error) return socket.local_endpoint(error).address().to_string();
  }
  return Unavailable("this host has no route to " + other.host + ": check that address");
}

}  // namespace keel::ctl
