#include "jepsen/network/name_servers.h"

#include <sched.h>
#include <sys/mount.h>

#include <array>
#include <boost/asio/buffer.hpp>
#include <boost/asio/ip/udp.hpp>
#include <cerrno>
#include <fstream>
#include <initializer_list>
#include <utility>

#include "net/io/asio_io.h"
#include "net/io/asio_socket.h"

namespace keel::jepsen {
namespace {

constexpr uint16_t kDnsPort = 53;
constexpr size_t kDnsHeaderBytes = 12;
constexpr uint32_t kAnswerFlags = 0x8580;
constexpr uint32_t kNoSuchNameFlags = 0x8583;
constexpr uint32_t kPointerToQuestion = 0xC00C;
// The type A and the class IN.
constexpr std::string_view kAddressRecord("\0\1\0\1", 4);

// Encodes the low 16 bits of each number in network byte order.
std::string EncodeWords(std::initializer_list<uint32_t> words) {
  std::string bytes;
  for (const uint32_t word : words)
    bytes += {static_cast<char>(word >> 8), static_cast<char>(word)};
  return bytes;
}

}  // namespace

std::optional<std::string> AnswerQuery(std::string_view query, const NameTable& names) {
  std::string name;
  size_t at = kDnsHeaderBytes;
  while (at < query.size() && query[at] != 0) {
    const size_t size = static_cast<unsigned char>(query[at]);
    name += (name.empty() ? "" : ".") + std::string(query.substr(at + 1, size));
    at += 1 + size;
  }
  const size_t end = at + 1 + kAddressRecord.size();
  if (end > query.size()) return std::nullopt;
  const auto found = names.find(name);
  const bool exists = found != names.end();
  const bool has_record = exists && query.substr(0, end).ends_with(kAddressRecord);
  std::string reply(query.substr(0, 2));
  reply += EncodeWords({exists ? kAnswerFlags : kNoSuchNameFlags, 1, has_record ? 1U : 0U, 0, 0});
  reply += query.substr(kDnsHeaderBytes, end - kDnsHeaderBytes);
  if (!has_record) return reply;
  // The record has a time to live of 0 and four bytes of data.
  return reply + EncodeWords({kPointerToQuestion}) + std::string(kAddressRecord) +
         EncodeWords({0, 0, 4, found->second >> 16, found->second});
}

struct NameServers::Server {
  size_t position = 0;  // in resolv.conf
  boost::asio::ip::udp::socket socket;
  boost::asio::ip::udp::endpoint client = {};
  std::array<char, 512> query = {};
};

NameServers::NameServers() = default;

Result<std::unique_ptr<NameServers>> NameServers::Start(const std::vector<std::string>& hosts,
                                                        const std::string& directory) {
  std::unique_ptr<NameServers> servers(new NameServers());
  std::string config;
  for (const std::string& host : hosts) {
    KEEL_RETURN_IF_ERROR(servers->Listen(host));
    config += "nameserver " + host + "\n";
  }
  if (::unshare(CLONE_NEWNS) != 0 ||
      ::mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0) {
    return ErrnoStatus(errno, "cannot create a mount namespace for the name servers");
  }
  KEEL_RETURN_IF_ERROR(servers->ReplaceFile(directory, "resolv.conf", config));
  KEEL_RETURN_IF_ERROR(servers->ReplaceFile(directory, "nsswitch.conf", "hosts: files dns\n"));
  return servers;
}

Status NameServers::Listen(const std::string& host) {
  using boost::asio::ip::udp;
  udp::socket socket(thread_.loop()->io().context);
  net::AsioError error;
  const udp::endpoint address(boost::asio::ip::make_address(host, error), kDnsPort);
  if (!error) error = net::OpenSocket(address.protocol(), &socket);
  if (!error) socket.bind(address, error);
  if (error) return ErrnoStatus(error.value(), "cannot start a name server at " + host);
  servers_.push_back(
      std::make_unique<Server>(Server{.position = servers_.size(), .socket = std::move(socket)}));
  thread_.loop()->Post([this, server = servers_.back().get()] { Receive(server); });
  return {};
}

Status NameServers::ReplaceFile(const std::string& directory, const std::string& name,
                                const std::string& text) {
  const std::string source = directory + "/" + name;
  const std::string target = "/etc/" + name;
  std::ofstream(source) << text;
  if (::mount(source.c_str(), target.c_str(), nullptr, MS_BIND, nullptr) != 0) {
    return ErrnoStatus(errno, "cannot mount a file over " + target);
  }
  mounts_.push_back(target);
  return {};
}

NameServers::~NameServers() {
  thread_.Stop();
  for (const std::string& target : mounts_) ::umount2(target.c_str(), MNT_DETACH);
}

void NameServers::SetAddress(const std::string& name, uint32_t address) {
  const MutexLock lock(&mutex_);
  names_[name] = address;
}

void NameServers::SetTrouble(Trouble trouble) {
  const MutexLock lock(&mutex_);
  trouble_ = trouble;
}

void NameServers::Receive(Server* server) {
  const auto on_query = [this, server](const net::AsioError& error, size_t bytes) {
    if (!error) Reply(server, {server->query.data(), bytes});
    Receive(server);
  };
  server->socket.async_receive_from(boost::asio::buffer(server->query), server->client, on_query);
}

void NameServers::Reply(Server* server, std::string_view query) {
  query_count_++;
  const MutexLock lock(&mutex_);
  const std::optional<std::string> reply = AnswerQuery(query, names_);
  if (!reply || server->position < trouble_.silent_count) return;
  const std::chrono::microseconds delay = trouble_.delay;
  thread_.loop()->PostAfter(delay.count(), [server, client = server->client, bytes = *reply] {
    net::AsioError ignored;  // the client asks again
    server->socket.send_to(boost::asio::buffer(bytes), client, 0, ignored);
  });
}

}  // namespace keel::jepsen
