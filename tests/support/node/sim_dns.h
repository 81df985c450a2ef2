// A simulated name server for the machines of a SimTcp. Each member has one name.
//
// A lookup without an answer is repeated a few times before it fails, as the C library does. A
// SimCluster owns the object. One thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "net/io/network.h"
#include "tests/support/node/network.h"
#include "tests/support/node/sim_tcp.h"

namespace keel::node_test {

class SimDns {
 public:
  SimDns(SimTcp* tcp, DnsFlaws flaws) : tcp_(tcp), flaws_(flaws) {}

  [[nodiscard]] std::vector<std::string> UrlsOf(NodeId id);
  void OnProcessStarted(NodeId id) { answered_.erase(id); }
  // `done` runs on `executor`, which belongs to the process of `client`.
  void LookUp(NodeId client, Executor* executor, const std::string& name,
              OnceCallback<net::Network::LookupResult> done);

  // ---- faults ----
  void SetDelayUs(uint64_t delay_us) { delay_us_ = delay_us; }
  void SetSilent(bool is_silent) { is_silent_ = is_silent; }

 private:
  struct Query {
    NodeId client;
    Executor* executor = nullptr;
    std::string name;
    OnceCallback<net::Network::LookupResult> done;
    uint32_t tries = 0;
  };
  void Try(Query query);

  SimTcp* const tcp_;
  const DnsFlaws flaws_;
  std::map<std::string, NodeId> names_;
  // The address that each process has last got for each name.
  std::map<NodeId, std::map<std::string, std::string>> answered_;
  uint64_t delay_us_ = 0;
  bool is_silent_ = false;
};

}  // namespace keel::node_test
