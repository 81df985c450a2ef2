// Finds the members of a new cluster in another cluster of Keel or etcd, with the keys of etcd's v3
// discovery (docs/reference/membership.md).
//
// The result only replaces --initial-cluster: the members then agree on their ids as usual. Main
// thread.
#pragma once

#include <string>

#include "base/result.h"
#include "server/config/config.h"
#include "server/threads/inbox.h"

namespace keel::server {

// Registers this member, waits until all members have registered, and returns them in the form of
// --initial-cluster. A repeated call for the same `member` registers it only once. Returns
// CANCELLED if an event arrives in `inbox`.
[[nodiscard]] Result<std::string> DiscoverCluster(const Config& config, NodeId member,
                                                  Inbox* inbox);

}  // namespace keel::server
