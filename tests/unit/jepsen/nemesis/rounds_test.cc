#include "jepsen/nemesis/rounds.h"

#include <gtest/gtest.h>

#include <set>

#include "base/prng.h"
#include "jepsen/nemesis/fault.h"

namespace keel::jepsen {
namespace {

// A model of three members, of which at most one may be down. A replaced member needs up to a
// minute to catch up, and the machine misses one turn in ten.
struct ModelOfThree {
  Status Run(const RoundsOptions& options) {
    Prng prng(options.seed);
    const auto run = [&](const std::vector<PlannedFault>& round) {
      rounds++;
      uint64_t down_until_ms = 0;
      for (const PlannedFault& fault : round) {
        if (prng.OneIn(10)) continue;
        if (FindFault(fault.kind)->group != FaultGroup::kNetwork) {
          if (fault.begin_ms < down_until_ms) continue;
          down_until_ms = fault.end_ms + (fault.kind == "member-replace" ? prng.Below(60'000) : 0);
        }
        effects.insert(fault.kind);
      }
      return Status();
    };
    return RunRounds(options, run, [&](const std::string& kind) { return effects.contains(kind); });
  }

  std::set<std::string> effects;
  int rounds = 0;
};

std::vector<std::string> ListShortFaults() {
  std::vector<std::string> names;
  for (const FaultEntry& fault : Faults()) {
    if (fault.alone_ms == 0) names.emplace_back(fault.name);
  }
  return names;
}

TEST(Rounds, EveryMinuteHasAKillAPauseAndADiskFault) {
  std::set<int> round_counts;
  for (uint64_t seed = 1; seed <= 1'000; seed++) {
    SCOPED_TRACE(seed);
    ModelOfThree model;
    ASSERT_TRUE(model.Run({.seed = seed, .faults = ListShortFaults()}).ok());
    const auto has = [&](const char* kind) { return model.effects.contains(kind); };
    ASSERT_TRUE(has("kill"));
    ASSERT_TRUE(has("pause"));
    ASSERT_TRUE(has("sync-error") || has("disk-full") || has("bit-flip") || has("bit-rot"));
    round_counts.insert(model.rounds);
  }
  EXPECT_TRUE(round_counts.contains(1)) << "a run that has had all three needs no further round";
}

TEST(Rounds, ShortRunIsNotExtendedAndNoRunGetsAFaultThatWasNotChosen) {
  for (uint64_t seed = 1; seed <= 100; seed++) {
    ModelOfThree brief;
    ASSERT_TRUE(brief.Run({.seed = seed, .seconds = 20, .faults = ListShortFaults()}).ok());
    EXPECT_EQ(brief.rounds, 1);
    ModelOfThree chosen;
    ASSERT_TRUE(chosen.Run({.seed = seed, .faults = {"delay", "disk-full"}}).ok());
    EXPECT_EQ(chosen.effects, (std::set<std::string>{"delay", "disk-full"}));
  }
}

TEST(Rounds, EachFaultCanBeRequired) {
  ModelOfThree model;
  ASSERT_TRUE(model.Run({.runs_each_fault_once = true, .faults = ListShortFaults()}).ok());
  EXPECT_EQ(model.effects.size(), ListShortFaults().size());
}

TEST(Rounds, RequiredFaultThatNeverHasAnEffectFailsTheRun) {
  const Status status = RunRounds(
      {.faults = {"pause", "delay"}}, [](const std::vector<PlannedFault>&) { return Status(); },
      [](const std::string&) { return false; });
  EXPECT_EQ(status.message(), "these faults never had an effect: pause");
}

}  // namespace
}  // namespace keel::jepsen
