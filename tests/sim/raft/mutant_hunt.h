// Tests whether a mutant, a known bug that is switched on, is found: first by ordinary seeds, then
// by the scenario that was written for it.
//
// Each hunt runs in a child process, because a core that finds a broken invariant stops its
// process, and this counts as finding the mutant. Only the test build contains mutants. One thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/mutant_list.h"

namespace keel::sim {

struct KnownMutant {
  mutants::Mutant mutant;
  std::string name;
  std::string text;
};

// The mutants that this program hunts. Each simulator links its own definition.
[[nodiscard]] const std::vector<KnownMutant>& KnownMutants();

struct HuntLimits {
  uint64_t seeds = 500;
};

struct Kill {
  bool is_killed = false;
  bool is_generic = false;  // found by a seed, not by a scenario for this mutant
  uint64_t seeds = 0;       // number of seeds that ran, including the one that found it
  uint64_t seed = 0;        // the seed that found it
  std::string by;           // the broken rule, "check", or the name of the scenario
  std::string what;
};

// After this call SIGTERM, SIGINT and an alarm after `seconds` (0: no alarm) end the current hunt
// and all later ones without a result.
void StopHuntsOnSignal(uint64_t seconds);
[[nodiscard]] bool HuntsAreOver();

[[nodiscard]] Kill HuntBySeeds(mutants::Mutant mutant, const HuntLimits& limits);

// `folder` contains the scenarios and mutants.txt, the table that names the scenario of each
// mutant.
[[nodiscard]] Kill HuntByScenario(const KnownMutant& mutant, const std::string& folder);

}  // namespace keel::sim
