// Runs one seed with small and unequal disks. Once its faults end and the live data fits, every
// member must catch up and writes must resume, without an operator.
#pragma once

#include <cstdint>

#include "tests/sim/raft/runner.h"

namespace keel::nodesim {

// If `voters` is 0, the seed decides. `trace_log` may be null.
[[nodiscard]] sim::SeedResult RunSmallDiskSeed(uint64_t seed, uint32_t voters,
                                               sim::TraceLog* trace_log);

}  // namespace keel::nodesim
