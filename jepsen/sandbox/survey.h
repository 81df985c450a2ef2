// The state of a sandbox at one moment: its processes, their roles and disks, and the links between
// them.
//
// A survey asks the members at their own ports, so no fault of the network hides one. It uses their
// probes and metrics, which need no login and write no key. Use it on the main thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "jepsen/cluster/cluster.h"
#include "jepsen/network/links.h"
#include "jepsen/sandbox/disks.h"

namespace keel::jepsen {

// Returns the name of a member, or "clients".
[[nodiscard]] std::string NameOfEnd(const Cluster& cluster, size_t end);
// Returns the addresses for clients, separated by commas.
[[nodiscard]] std::string EndpointsOf(Cluster* cluster);
[[nodiscard]] std::string DescribeDelay(const LinkState& link);

class Survey {
 public:
  // Asks every running member. The arguments must outlive the survey.
  Survey(Cluster* cluster, const Links* links, const Disks* disks);

  // Returns the member that leads and can reach a majority in its term. So an old leader that is
  // cut off does not count, even before it has noticed. Fails with kNotYet during an election.
  [[nodiscard]] Result<size_t> FindLeader() const;
  // Returns the first running member that is connected to the leader.
  [[nodiscard]] Result<size_t> FindFollower() const;
  // Fails with kNotYet until every member that the faults allow to serve answers a linearizable
  // read.
  [[nodiscard]] Status CheckRecovered() const;

  [[nodiscard]] std::string ToText() const;
  [[nodiscard]] std::string ToJson() const;

 private:
  struct Reply {
    uint64_t term = 0;
    bool has_leader = false;
    bool is_leader = false;
  };

  [[nodiscard]] std::string RoleOf(size_t node) const;
  [[nodiscard]] std::vector<Links::Way> FaultyWays() const;

  Cluster* const cluster_;
  const Links* const links_;
  const Disks* const disks_;
  std::vector<bool> is_running_;
  std::vector<std::optional<Reply>> replies_;
};

}  // namespace keel::jepsen
