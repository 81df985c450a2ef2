// Decides which rounds of faults a run has, and when it has had enough.
//
// A planned fault may have no effect. It finds no victim while another fault keeps a minority down,
// which the replacement of a member can do for a long time, and a slow machine may miss its turn.
// So the faults that a run must include get further rounds, without the others, until they have had
// an effect. Use it on the main thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/result.h"
#include "jepsen/nemesis/schedule.h"

namespace keel::jepsen {

struct RoundsOptions {
  uint64_t seed = 1;
  uint64_t seconds = 60;
  bool runs_each_fault_once = false;  // instead of `seconds`
  std::vector<std::string> faults;    // names from Faults()
};

// Runs the faults of a round, and returns when the cluster has recovered.
using RoundRunner = std::function<Status(const std::vector<PlannedFault>&)>;

// A run of at least a minute must include a kill, a pause and a disk fault, as far as `faults` has
// them. With `runs_each_fault_once`, it must include every fault. Fails if one never has an effect.
Status RunRounds(const RoundsOptions& options, const RoundRunner& run,
                 const std::function<bool(const std::string& kind)>& has_had_effect);

}  // namespace keel::jepsen
