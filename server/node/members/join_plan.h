// Decides how the members must change when a host asks to join (docs/design/cluster_setup.md).
//
// A join is one change, so an interruption leaves either nothing or a learner that has not started.
// A repeated request finds that learner by its address, and other hosts cannot take its name. A
// pure function; any thread may call it.
#pragma once

#include <string>

#include "base/result.h"
#include "server/node/members/membership_manager.h"

namespace keel::node {

struct Joiner {
  NodeId new_id;
  std::string name;
  std::string peer_url;
  std::string replaces = {};  // the name or the hexadecimal id of a lost member; may be empty
  bool is_read_replica = false;
  std::string key_hash = {};
};

// Returns a change without operations if an earlier request has added the member. The leader checks
// everything that depends on which members are up (reconfig_rules.h).
[[nodiscard]] Result<MemberChange> PlanJoin(const raft::Config& config, const Membership& members,
                                            const Joiner& joiner);

}  // namespace keel::node
