// Fences a cluster once one of its members has proof that another cluster has replaced it
// (docs/design/cluster_setup.md).
#pragma once

#include <cstdint>

#include "base/executor.h"
#include "server/node/node.h"

namespace keel::node {

// Repeats each step of the fence until it is applied. It runs on `role`, which is the node's.
void FenceReplacedCluster(Node* node, Executor* role, uint64_t successor,
                          kv::Fence step = kv::Fence::kWrites);

}  // namespace keel::node
