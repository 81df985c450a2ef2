// Runs one seed of whole nodes and returns its result.
#pragma once

#include "tests/sim/node/profile.h"
#include "tests/sim/raft/runner.h"

namespace keel::nodesim {

// `trace_log` may be null.
[[nodiscard]] sim::SeedResult RunNodeSeed(const NodeProfile& profile, sim::TraceLog* trace_log);

}  // namespace keel::nodesim
