// Simulates clients of a cluster and checks the replies that they get.
//
// Each client sends one request at a time to a random member. Every put writes a new key, every
// transaction increments a shared counter, and a read must show all writes that were acknowledged
// before it began. Wrong replies and callbacks that run twice are recorded as complaints. A test
// owns this object. One thread.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "kv/command/command.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {

class Workload {
 public:
  struct Options {
    size_t clients = 6;
    uint64_t pause_us_max = 5'000;
    size_t value_bytes_max = 200;
  };
  Workload(SimCluster* cluster, const Options& options);

  void Start();
  void Stop() { running_ = false; }
  // Call this when a member's process dies: its clients will get no reply.
  void OnKill(NodeId member);
  [[nodiscard]] bool IsIdle() const;

  // Call this when all members are equal. Checks that every member has all acknowledged writes and
  // no dropped ones, and that the counter matches the transactions' outcomes.
  void CheckAtEnd();

  [[nodiscard]] const std::vector<std::string>& complaints() const { return complaints_; }
  struct Counts {
    uint64_t applied = 0;
    uint64_t dropped = 0;
    uint64_t unknown = 0;
    uint64_t lost = 0;  // the node died before it replied
    uint64_t reads = 0;
    uint64_t reads_refused = 0;
  };
  [[nodiscard]] const Counts& counts() const { return counts_; }

 private:
  struct Client {
    uint64_t number = 0;
    // The number of the request that the client waits for; other replies are late or duplicates.
    uint64_t request = 0;
    bool waits = false;
    NodeId at;
    std::string key;  // the key of the current put
    bool counts = false;
  };

  void Next(Client* client);
  void NextLater(Client* client);
  void Put(Client* client, SimMember* member);
  void Count(Client* client, SimMember* member);
  void Read(Client* client, SimMember* member);
  void Propose(Client* client, SimMember* member, const kv::Command& command);
  void OnOutcome(Client* client, uint64_t request, const node::ProposalOutcome& outcome);
  void OnRead(Client* client, uint64_t request, Revision floor, const node::ReadOutcome& outcome);
  [[nodiscard]] SimMember* AnyMember();
  void Complain(std::string what) { complaints_.push_back(std::move(what)); }
  void CheckMember(SimMember* member);

  SimCluster* const cluster_;
  const Options options_;
  SimExecutor executor_;
  std::vector<std::unique_ptr<Client>> clients_;
  bool running_ = false;
  uint64_t next_key_ = 1;
  uint64_t next_request_ = 1;
  std::set<uint64_t> answered_;
  std::map<std::string, Revision> acknowledged_;
  std::set<std::string> dropped_;
  Revision highest_;  // highest revision in any reply
  uint64_t counted_ = 0;
  uint64_t perhaps_counted_ = 0;
  Counts counts_;
  std::vector<std::string> complaints_;
};

}  // namespace keel::node_test
