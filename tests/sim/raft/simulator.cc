#include "tests/sim/raft/simulator.h"

namespace keel::sim {

const Simulator& TheSimulator() {
  static const Simulator simulator{
      .program = "keel-sim",
      .what = "tests clusters of Raft cores under a simulated clock, network and disk.",
      .command = "./run sim",
      .chart = &CoreChart(),
      .covering_seeds = 1000,
      .run = [](uint64_t seed, uint32_t voters, TraceLog* trace_log) {
        return RunSeed(MakeProfile(seed, voters), trace_log);
      }};
  return simulator;
}

}  // namespace keel::sim
