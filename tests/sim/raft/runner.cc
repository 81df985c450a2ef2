#include "tests/sim/raft/runner.h"

#include "tests/sim/raft/liveness_phase.h"
#include "tests/sim/raft/nemesis.h"
#include "tests/sim/raft/watchdog.h"
#include "tests/sim/raft/world.h"

namespace keel::sim {

namespace {

constexpr Micros kWatchEvery = 250 * kMillisecond;
// Faults begin almost at once, so that the first election already happens under faults.
constexpr Micros kFirstFault = 10 * kMillisecond;

// Connects the parts of a run: it passes events of the world to the nemesis and checks progress.
class Run final : public Actor {
 public:
  Run(const Profile& profile, TraceLog* trace_log)
      : profile_(profile),
        world_(profile, trace_log),
        nemesis_(&world_, Prng(profile.seed ^ 0x6e656d65736973u), AimsOf(profile.seed)),
        watchdog_(&world_) {
    world_.SetActor(this);
  }

  SeedResult Execute() {
    world_.StartClients();
    world_.Schedule(EventKind::kNemesis, kFirstFault);
    world_.Schedule(EventKind::kWatch, kWatchEvery);
    bool goes_on = world_.RunUntil(profile_.safety);
    SeedResult result{.seed = profile_.seed};
    result.elected_under_faults = elected_;
    result.acknowledged_under_faults = world_.clients().tally().acknowledged_writes > 0;
    is_safety_over_ = true;
    LivenessPhase liveness_phase(&world_, &nemesis_);
    if (goes_on) {
      nemesis_.HealAll();
      goes_on = liveness_phase.Run();
    }
    world_.phases().EndEverything();
    result.has_liveness_phase = goes_on;
    result.leader_after_timeouts = liveness_phase.leader_after_timeouts();
    result.trace_hash = world_.trace_hash();
    result.simulated = world_.now();
    result.violations = world_.checker().violations();
    result.matrix = world_.phases().matrix();
    result.faults = nemesis_.started();
    result.tally = world_.clients().tally();
    return result;
  }

  // ---- Actor ----
  void OnPhaseBegun(Phase phase) override { nemesis_.OnPhaseBegun(phase); }
  void OnChanged(const raft::ConfigChangeResult& result) override { nemesis_.OnChanged(result); }
  void OnTransferred(NodeId, const raft::TransferResult& result) override {
    nemesis_.OnTransferred(result);
  }
  void OnActorEvent(const Event& event) override {
    switch (event.kind) {
      case EventKind::kNemesis:
        return world_.Schedule(EventKind::kNemesis, nemesis_.Act());
      case EventKind::kStrike:
        return nemesis_.Strike();
      case EventKind::kFaultEnds:
        return nemesis_.OnFaultEnds(event.argument);
      default:
        return Watch();
    }
  }

 private:
  void Watch() {
    world_.Schedule(EventKind::kWatch, kWatchEvery);
    if (is_safety_over_) return;
    watchdog_.Poll();
    elected_ = elected_ || world_.Leader() != nullptr;
    bool is_steady = world_.Leader() != nullptr;
    for (size_t phase = 0; phase + 1 < kPhases; ++phase) {
      is_steady = is_steady && !world_.phases().IsUnderWay(static_cast<Phase>(phase));
    }
    if (is_steady) world_.phases().Begin(Phase::kSteady, 0);
  }

  const Profile profile_;
  World world_;
  Nemesis nemesis_;
  Watchdog watchdog_;
  bool elected_ = false;
  bool is_safety_over_ = false;
};

}  // namespace

SeedResult RunSeed(const Profile& profile, TraceLog* trace_log) {
  return Run(profile, trace_log).Execute();
}

}  // namespace keel::sim
