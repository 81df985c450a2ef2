#include "jepsen/cluster/name_servers.h"

#include <arpa/inet.h>
#include <poll.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <fstream>
#include <initializer_list>

namespace keel::jepsen {
namespace {

constexpr uint16_t kDnsPort = 53;
constexpr size_t kDnsHeaderBytes = 12;
constexpr uint32_t kAnswerFlags = 0x8580;
constexpr uint32_t kNoSuchNameFlags = 0x8583;
constexpr uint32_t kPointerToQuestion = 0xC00C;
// The type A and the class IN.
constexpr std::string_view kAddressRecord("\0\1\0\1", 4);
constexpr int kDnsPollMs = 20;

// Encodes the low 16 bits of each number in network byte order.
std::string EncodeWords(std::initializer_list<uint32_t> words) {
  std::string bytes;
  for (const uint32_t word : words)
    bytes += {static_cast<char>(word >> 8), static_cast<char>(word)};
  return bytes;
}

struct DnsReply {
  int socket = -1;
  sockaddr_in client{};
  std::string bytes;
};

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

Result<std::unique_ptr<NameServers>> NameServers::Start(const std::vector<std::string>& hosts,
                                                        const std::string& directory) {
  std::unique_ptr<NameServers> servers(new NameServers());
  std::string config;
  for (const std::string& host : hosts) {
    const int socket = ::socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    servers->sockets_.push_back(socket);
    sockaddr_in address{.sin_family = AF_INET, .sin_port = htons(kDnsPort)};
    ::inet_pton(AF_INET, host.c_str(), &address.sin_addr);
    if (::bind(socket, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0) {
      return ErrnoStatus(errno, "cannot start a name server at " + host);
    }
    config += "nameserver " + host + "\n";
  }
  if (::unshare(CLONE_NEWNS) != 0 ||
      ::mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0) {
    return ErrnoStatus(errno, "cannot create a mount namespace for the name servers");
  }
  KEEL_RETURN_IF_ERROR(servers->ReplaceFile(directory, "resolv.conf", config));
  KEEL_RETURN_IF_ERROR(servers->ReplaceFile(directory, "nsswitch.conf", "hosts: files dns\n"));
  servers->thread_ = std::thread([raw = servers.get()] { raw->Serve(); });
  return servers;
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
  is_stopping_ = true;
  if (thread_.joinable()) thread_.join();
  for (const int socket : sockets_) ::close(socket);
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

void NameServers::Serve() {
  std::vector<pollfd> wanted;
  for (const int socket : sockets_) wanted.push_back({.fd = socket, .events = POLLIN});
  std::multimap<std::chrono::steady_clock::time_point, DnsReply> replies;
  while (!is_stopping_) {
    ::poll(wanted.data(), wanted.size(), kDnsPollMs);
    const auto now = std::chrono::steady_clock::now();
    for (size_t i = 0; i < sockets_.size(); i++) {
      std::array<char, 512> query{};
      sockaddr_in client{};
      socklen_t client_bytes = sizeof(client);
      const ssize_t bytes = ::recvfrom(sockets_[i], query.data(), query.size(), 0,
                                       reinterpret_cast<sockaddr*>(&client), &client_bytes);
      if (bytes <= 0) continue;
      query_count_++;
      const MutexLock lock(&mutex_);
      const auto answer = AnswerQuery({query.data(), static_cast<size_t>(bytes)}, names_);
      if (!answer || i < trouble_.silent_count) continue;
      replies.emplace(now + trouble_.delay, DnsReply{sockets_[i], client, *answer});
    }
    while (!replies.empty() && replies.begin()->first <= now) {
      const DnsReply& reply = replies.begin()->second;
      ::sendto(reply.socket, reply.bytes.data(), reply.bytes.size(), 0,
               reinterpret_cast<const sockaddr*>(&reply.client), sizeof(reply.client));
      replies.erase(replies.begin());
    }
  }
}

}  // namespace keel::jepsen
