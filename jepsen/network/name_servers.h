// The name servers of a cluster in network namespaces. Faults make them slow or silent.
//
// Start gives the calling thread, and the processes that it starts later, their own
// /etc/resolv.conf with these servers. It uses a mount namespace, so no other process sees the
// change. The servers own a thread. Call the methods on the main thread only.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "base/result.h"
#include "jepsen/network/loop_thread.h"

namespace keel::jepsen {

// The IPv4 address of each name, in host byte order.
using NameTable = std::map<std::string, uint32_t>;

// Returns the reply to a DNS query (RFC 1035, section 4.1), or nothing if the query is malformed.
[[nodiscard]] std::optional<std::string> AnswerQuery(std::string_view query,
                                                     const NameTable& names);

class NameServers {
 public:
  // Listens at these IPv4 addresses of the caller's network namespace, which must be the tool's
  // own, and writes its files to `directory`.
  static Result<std::unique_ptr<NameServers>> Start(const std::vector<std::string>& hosts,
                                                    const std::string& directory);
  NameServers(const NameServers&) = delete;
  NameServers& operator=(const NameServers&) = delete;
  ~NameServers();

  void SetAddress(const std::string& name, uint32_t address);

  struct Trouble {
    size_t silent_count = 0;             // how many servers, from the first on, never reply
    std::chrono::milliseconds delay{0};  // of each reply
  };
  void SetTrouble(Trouble trouble);
  [[nodiscard]] size_t size() const { return servers_.size(); }
  [[nodiscard]] uint64_t query_count() const { return query_count_; }

 private:
  struct Server;

  NameServers();
  Status Listen(const std::string& host);
  Status ReplaceFile(const std::string& directory, const std::string& name,
                     const std::string& text);
  void Receive(Server* server);
  void Reply(Server* server, std::string_view query);

  LoopThread thread_;
  std::vector<std::unique_ptr<Server>> servers_;
  std::vector<std::string> mounts_;
  Mutex mutex_;
  NameTable names_ KEEL_GUARDED_BY(mutex_);
  Trouble trouble_ KEEL_GUARDED_BY(mutex_);
  std::atomic<uint64_t> query_count_ = 0;
};

}  // namespace keel::jepsen
