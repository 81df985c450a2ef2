// The simulator that main.cc runs. Each program links its own definition of TheSimulator().
#pragma once

#include <cstdint>
#include <string_view>

#include "tests/sim/raft/cells.h"
#include "tests/sim/raft/runner.h"

namespace keel::sim {

struct Simulator {
  std::string_view program;  // "keel-sim"
  std::string_view what;     // a description for the first line of the help text
  std::string_view command;  // the command that starts the simulator, such as "./run sim"
  const Chart* chart = nullptr;
  // The value of RunLimits::covering_seeds for a full run.
  uint64_t covering_seeds = 0;
  uint64_t small_disks_every = 0;  // its multiples are the seeds with small disks; 0: none
  // If `voters` is 0, the seed decides. `trace_log` may be null.
  SeedResult (*run)(uint64_t seed, uint32_t voters, TraceLog* trace_log) = nullptr;
};

[[nodiscard]] const Simulator& TheSimulator();

}  // namespace keel::sim
