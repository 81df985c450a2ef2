// Plans the fault in which one member leads again and again while single lanes are held back, so
// that messages of its earlier terms arrive in a later one. Both simulators carry the plan out.
//
// A lane is one connection in one direction. A held lane loses nothing and keeps the order, like a
// TCP connection whose packets are delayed. Pure functions of their random numbers.
#pragma once

#include <vector>

#include "base/ids.h"
#include "base/prng.h"
#include "raft/config.h"
#include "tests/sim/raft/event_queue.h"

namespace keel::sim {

struct LaneStep {
  enum class Kind : uint8_t { kHold, kRelease, kTransfer };
  Kind kind = Kind::kHold;
  NodeId from;  // none for a transfer, which the current leader makes
  NodeId to;
  bool is_urgent = false;
  Micros pause = 0;  // until the next step
};

// Other faults seldom let a plan reach its end, so a quarter of the seeds begin with plans alone.
[[nodiscard]] inline bool IsReservedForPlans(uint64_t seed, Micros now) {
  return seed % 4 == 0 && now < 10 * kSecond;
}

// Returns no steps if there are fewer than three voters. The plan releases every lane that it
// holds.
[[nodiscard]] std::vector<LaneStep> PlanReturningLeader(const raft::Config& config, NodeId leader,
                                                        Micros election_timeout, Prng& prng);

}  // namespace keel::sim
