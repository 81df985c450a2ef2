#include "jepsen/network/peer_of.h"

#include <arpa/inet.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <sys/socket.h>

#include <boost/asio/buffer.hpp>
#include <boost/asio/generic/datagram_protocol.hpp>
#include <boost/asio/io_context.hpp>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>

#include "net/io/asio_socket.h"

namespace keel::jepsen {
namespace {

// Returns the port of an address such as "0100007F:1F90" in /proc/net/tcp.
std::optional<uint16_t> PortOf(std::string_view address) {
  const size_t colon = address.find(':');
  if (colon == std::string_view::npos) return std::nullopt;
  return static_cast<uint16_t>(
      std::strtoul(std::string(address.substr(colon + 1)).c_str(), nullptr, 16));
}

bool Holds(pid_t process, const std::string& socket) {
  const std::string directory = "/proc/" + std::to_string(process) + "/fd";
  std::error_code error;
  for (auto at = std::filesystem::directory_iterator(directory, error);
       !error && at != std::filesystem::directory_iterator(); at.increment(error)) {
    std::error_code gone;
    if (std::filesystem::read_symlink(at->path(), gone) == socket) return true;
  }
  return false;
}

// Asks the kernel about one socket on 127.0.0.1. Returns nothing if the kernel does not find it, or
// cannot answer such queries.
std::optional<uint64_t> QueryInode(PortPair ports) {
  struct {
    nlmsghdr header;
    inet_diag_req_v2 body;
  } request{};
  request.header = {.nlmsg_len = sizeof(request),
                    .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                    .nlmsg_flags = NLM_F_REQUEST};
  request.body.sdiag_family = AF_INET;
  request.body.sdiag_protocol = IPPROTO_TCP;
  inet_diag_sockid& id = request.body.id;
  id.idiag_sport = htons(ports.local);
  id.idiag_dport = htons(ports.remote);
  id.idiag_src[0] = id.idiag_dst[0] = htonl(INADDR_LOOPBACK);
  id.idiag_cookie[0] = id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
  struct {
    nlmsghdr header;
    inet_diag_msg body;
  } reply{};
  using Datagrams = boost::asio::generic::datagram_protocol;
  boost::asio::io_context context;
  Datagrams::socket kernel(context);
  net::AsioError error = net::OpenSocket(Datagrams(AF_NETLINK, NETLINK_SOCK_DIAG), &kernel);
  if (!error) kernel.send(boost::asio::buffer(&request, sizeof(request)), 0, error);
  if (!error) kernel.receive(boost::asio::buffer(&reply, sizeof(reply)), 0, error);
  if (error || reply.header.nlmsg_type != SOCK_DIAG_BY_FAMILY) return std::nullopt;
  return reply.body.idiag_inode;
}

// Reading the table of all sockets takes many milliseconds, in which the proxies forward nothing.
// On a busy machine the nodes would then time out and connect again, which makes it worse.
uint64_t FindInode(PortPair ports) {
  if (const auto inode = QueryInode(ports)) return *inode;
  std::ostringstream table;
  table << std::ifstream("/proc/net/tcp").rdbuf();
  return InodeIn(table.str(), ports);
}

}  // namespace

uint64_t InodeIn(std::string_view table, PortPair ports) {
  std::istringstream lines{std::string(table)};
  std::string line;
  while (std::getline(lines, line)) {
    std::istringstream words(line);
    std::string slot;
    std::string local;
    std::string remote;
    std::string skipped;
    words >> slot >> local >> remote;
    if (PortOf(local) != ports.local || PortOf(remote) != ports.remote) continue;
    // Skip the columns state, queues, timer, retransmissions, user and timeout.
    for (int i = 0; i < 6; i++) words >> skipped;
    uint64_t inode = 0;
    words >> inode;
    return inode;
  }
  return 0;
}

std::optional<size_t> PeerOf(PortPair ports, std::span<const pid_t> processes) {
  const uint64_t inode = FindInode(ports);
  if (inode == 0) return std::nullopt;
  const std::string socket = "socket:[" + std::to_string(inode) + "]";
  for (size_t i = 0; i < processes.size(); i++) {
    if (processes[i] > 0 && Holds(processes[i], socket)) return i;
  }
  return std::nullopt;
}

}  // namespace keel::jepsen
