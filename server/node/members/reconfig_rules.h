// Rules by which a leader refuses membership changes that would leave the cluster one failure away
// from losing its quorum. They match etcd's --strict-reconfig-check and --max-learners.
//
// Pure functions; any thread may call them.
#pragma once

#include <cstddef>
#include <functional>
#include <span>

#include "raft/config.h"
#include "server/node/members/membership.h"

namespace keel::node {

struct ReconfigRules {
  // Refuse to remove a running voter if the remaining running voters would not be a majority. While
  // a voter is down, refuse to add another one unless the running voters would still be a majority.
  bool strict = true;
  // Largest number of permanent learners. Learners that will be promoted do not count.
  size_t learners_max = 1;
};

// Returns kUnhealthy, kTooManyLearners, kAddressUsed or kNone. A new member at the address of an
// existing one is always refused, whatever the rules say. The member that receives the request
// checks this too, but two members may receive such requests at the same time. `after` contains the
// names and addresses after the change. `is_up` returns whether the leader has heard from a member
// recently; it is true for the leader itself. Changes that the core refuses anyway are not checked
// here.
[[nodiscard]] raft::ConfigRefusal CheckReconfig(const ReconfigRules& rules,
                                                const raft::Config& config, const Membership& after,
                                                std::span<const raft::ConfigOp> ops,
                                                const std::function<bool(NodeId)>& is_up);

}  // namespace keel::node
