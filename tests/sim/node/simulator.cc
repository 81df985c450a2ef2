#include "tests/sim/raft/simulator.h"

#include "tests/sim/node/chart.h"
#include "tests/sim/node/runner.h"

namespace keel::sim {

const Simulator& TheSimulator() {
  static const Simulator simulator{
      .program = "keel-sim-node",
      .what = "clusters of whole nodes under a simulated clock, network, disk and scheduler.",
      .command = "./run sim --nodes",
      .chart = &nodesim::NodeChart(),
      .covering_seeds = 150,  // about 70 seeds cover every cell
      .run = [](uint64_t seed, uint32_t voters, TraceLog* trace_log) {
        return nodesim::RunNodeSeed(nodesim::MakeNodeProfile(seed, voters), trace_log);
      }};
  return simulator;
}

}  // namespace keel::sim
