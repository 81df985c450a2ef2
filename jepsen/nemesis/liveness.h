// Checks that a cluster makes progress. The checks only send requests: they restart no process and
// close no connection, so they cannot hide an outage. Call them on the main thread only.
#pragma once

#include <chrono>

#include "jepsen/nemesis/fault.h"

namespace keel::jepsen {

// A machine that is slow gets more time (adaptive_timeout.h).
struct LivenessLimits {
  std::chrono::seconds write{15};
  std::chrono::seconds serve{20};
};

// Waits until one write has succeeded and each node has answered a linearizable read.
Status AwaitLiveness(FaultContext* arena, const LivenessLimits& limits = {});

// Waits until the cluster has no lease. Call this when no client renews one any more.
Status AwaitEndOfLeases(FaultContext* arena);

}  // namespace keel::jepsen
