#include "tests/sim/raft/simulator.h"

#include "tests/sim/node/chart.h"
#include "tests/sim/node/runner.h"
#include "tests/sim/node/small_disks/oracle.h"

namespace keel::sim {

namespace {

constexpr uint64_t kSmallDisksEvery = 20;

SeedResult RunAnySeed(uint64_t seed, uint32_t voters, TraceLog* trace_log) {
#ifndef KEEL_MUTANTS  // the known bugs need no small disks
  if (seed % kSmallDisksEvery == 0) return nodesim::RunSmallDiskSeed(seed, voters, trace_log);
#endif
  return nodesim::RunNodeSeed(nodesim::MakeNodeProfile(seed, voters), trace_log);
}

}  // namespace

const Simulator& TheSimulator() {
  static const Simulator simulator{
      .program = "keel-sim-node",
      .what = "clusters of whole nodes under a simulated clock, network, disk and scheduler.",
      .command = "./run sim --nodes",
      .chart = &nodesim::NodeChart(),
      .covering_seeds = 150,  // about 70 seeds cover every cell
      .small_disks_every = kSmallDisksEvery,
      .run = &RunAnySeed};
  return simulator;
}

}  // namespace keel::sim
