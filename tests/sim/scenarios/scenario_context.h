// The state of one running scenario: a test cluster, and the settings for it.
//
// The command `cluster` creates the cluster. Setup commands are allowed only before it, all others
// only after it. Each run of a scenario has its own context. One thread.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/scenarios/words.h"
#include "tests/support/raft/cluster.h"

namespace keel::raft {

class ScenarioContext {
 public:
  // ---- settings for the cluster ----
  Options options;
  uint64_t seed = 1;
  // the initial config of all members; if not set, the members of `cluster` are the voters
  std::optional<Config> first_config;
  struct PreparedDisk {
    std::vector<Term> terms;
    Vote vote;
    Position base;
  };
  std::map<NodeId, PreparedDisk> prepared_disks;

  // Creates the cluster and starts `members`, each with its prepared disk if there is one. Requires
  // that there is no cluster yet.
  void MakeCluster(const std::vector<NodeId>& members);
  [[nodiscard]] bool HasCluster() const { return cluster_ != nullptr; }
  [[nodiscard]] Cluster& cluster() { return *cluster_; }

  // These functions read a member's number and return that member. If there is no such member (or,
  // for TakeUpNode, if it is down), the command fails and the result is null.
  Node* TakeNode(Words& words);
  Node* TakeUpNode(Words& words);

  // Messages that `copy` saved, by name.
  std::map<std::string, Message> copies;

 private:
  std::unique_ptr<Cluster> cluster_;
};

// Runs one command line. Returns "" on success, otherwise what is wrong.
[[nodiscard]] std::string Perform(ScenarioContext& stage, std::string_view line);

// Returns the list of all commands for the help text.
[[nodiscard]] std::string DescribeCommands();

}  // namespace keel::raft
