#include "tests/sim/node/runner.h"

#include "tests/sim/node/liveness_phase.h"
#include "tests/sim/node/nemesis.h"
#include "tests/sim/node/simulation.h"

namespace keel::nodesim {

namespace {

constexpr uint64_t kRunnerWatchUs = 100'000;

class Run {
 public:
  Run(const NodeProfile& profile, sim::TraceLog* trace_log)
      : simulation_(profile, trace_log),
        nemesis_(&simulation_, profile.seed),
        liveness_phase_(&simulation_, &nemesis_) {}

  sim::SeedResult Execute() {
    const uint64_t begin_us = simulation_.now_us();
    sim::SeedResult result{.seed = simulation_.profile().seed};
    nemesis_.Start();
    simulation_.StartClients();
    Watch();
    bool goes_on = simulation_.RunFor(simulation_.profile().safety);
    is_safety_over_ = true;
    result.elected_under_faults = elected_;
    result.acknowledged_under_faults = simulation_.tracker().tally().acknowledged_writes > 0;
    goes_on = goes_on && liveness_phase_.Run();
    simulation_.phases().EndEverything();
    // The campaign's target for this time is about elections. Over TCP, dead connections and DNS
    // must time out first, so only the limits of the liveness phase apply.
    result.has_liveness_phase = goes_on && !simulation_.profile().uses_tcp;
    result.leader_after_timeouts = liveness_phase_.leader_after_timeouts();
    simulation_.trace().Mix(simulation_.revision_history().last().value());
    simulation_.trace().Mix(simulation_.tracker().tally().acknowledged);
    result.trace_hash = simulation_.trace().value();
    result.simulated = simulation_.now_us() - begin_us;
    result.violations = simulation_.checker().violations();
    result.matrix = simulation_.phases().matrix();
    result.faults = nemesis_.started();
    result.tally = simulation_.tracker().tally();
    return result;
  }

 private:
  void Watch() {
    if (is_safety_over_) return;
    elected_ = elected_ || simulation_.Leader() != nullptr;
    bool is_steady = simulation_.WorkingLeader() != nullptr;
    for (size_t phase = 0; phase + 1 < sim::kPhases; ++phase) {
      const auto one = static_cast<sim::Phase>(phase);
      // These phases are almost always under way.
      if (one == sim::Phase::kCompaction || one == sim::Phase::kLeaseExpiry) continue;
      is_steady = is_steady && !simulation_.phases().IsUnderWay(one);
    }
    if (is_steady) {
      simulation_.phases().Begin(sim::Phase::kSteady, 0);
    } else {
      simulation_.phases().End(sim::Phase::kSteady, 0);
    }
    simulation_.timeline().After(kRunnerWatchUs, [this] { Watch(); });
  }

  Simulation simulation_;
  Nemesis nemesis_;
  LivenessPhase liveness_phase_;
  bool elected_ = false;
  bool is_safety_over_ = false;
};

}  // namespace

sim::SeedResult RunNodeSeed(const NodeProfile& profile, sim::TraceLog* trace_log) {
  return Run(profile, trace_log).Execute();
}

}  // namespace keel::nodesim
