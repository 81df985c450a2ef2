// Runs one seed and returns its result. Seeds are independent and may run in any order.
#pragma once

#include <array>
#include <string>
#include <vector>

#include "tests/sim/raft/clients.h"
#include "tests/sim/raft/phases.h"
#include "tests/sim/raft/profile.h"
#include "tests/sim/raft/trace.h"
#include "tests/support/raft/invariants.h"

namespace keel::sim {

struct SeedResult {
  uint64_t seed = 0;
  uint64_t trace_hash = 0;
  Micros simulated = 0;
  std::vector<raft::Violation> violations;
  Matrix matrix;
  std::array<uint64_t, kFaultKinds> faults{};
  ClientTally tally;
  bool elected_under_faults = false;
  bool acknowledged_under_faults = false;
  bool has_liveness_phase = false;
  double leader_after_timeouts = 0;

  [[nodiscard]] bool IsClean() const { return violations.empty(); }
};

// `trace_log` may be null.
[[nodiscard]] SeedResult RunSeed(const Profile& profile, TraceLog* trace_log);

}  // namespace keel::sim
