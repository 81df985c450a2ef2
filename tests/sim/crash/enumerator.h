// Simulates a crash before every disk operation of a workload, with every way of losing unsynced
// data, and checks the result.
//
// The enumerator checks equal disk images only once, unless the workload expects something else of
// them. The caller owns the tally. One thread.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_set>
#include <vector>

#include "tests/sim/crash/workload.h"

namespace keel::crash {

struct EnumerationOptions {
  // The run stops after this many different images or violations.
  uint64_t states_max = 60'000;
  uint64_t violations_max = 5;
  simfs::SimulatedFileSystem::LossOptions losses;
};

struct Tally {
  uint64_t runs = 0;
  uint64_t crash_points = 0;
  uint64_t checks = 0;
  uint64_t violations = 0;
  std::unordered_set<uint64_t> states;  // hashes of all different images
  // The first violations, each with the command that replays it.
  std::vector<std::string> reports;

  [[nodiscard]] bool IsFull(const EnumerationOptions& options) const {
    return states.size() >= options.states_max || violations >= options.violations_max;
  }
};

// Runs one workload to its end, or until the tally is full.
void Enumerate(const WorkloadKind& kind, uint64_t seed, const EnumerationOptions& options,
               Tally* tally);

}  // namespace keel::crash
