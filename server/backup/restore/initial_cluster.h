// Computes the ids of a restored cluster and its members.
//
// With `snapshot restore`, each member is restored on its own machine, and all must get matching
// ids without talking to each other. So the ids are computed from everything that determines the
// restored state. If a member is restored with another file or other flags, it gets another cluster
// id. Pure functions; any thread may call them.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/node/members/membership.h"

namespace keel::restore {

using node::ParseInitialCluster;

struct NewCluster {
  uint64_t id = 0;
  std::vector<node::MemberInfo> members;  // including their ids
  node::ClusterVersion version;
  NodeId only_voter = {};            // the others have yet to join; none: all are voters
  std::set<uint64_t> replaced = {};  // node::Membership explains these two
  std::set<uint64_t> ancestors = {};

  [[nodiscard]] const node::MemberInfo* Find(std::string_view name) const;
  // Returns the payload of a config entry.
  [[nodiscard]] std::string ConfigEntry() const;
};

struct Origin {
  std::string token;         // --initial-cluster-token
  std::string snapshot_sum;  // hash of the restored file
  uint64_t bump_revision = 0;
  bool mark_compacted = false;
};
[[nodiscard]] NewCluster GenerateCluster(std::vector<node::MemberInfo> members,
                                         const Origin& origin);

}  // namespace keel::restore
