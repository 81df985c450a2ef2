#include "jepsen/nemesis/rounds.h"

#include <algorithm>

#include "base/text.h"
#include "jepsen/nemesis/fault.h"

namespace keel::jepsen {
namespace {

constexpr int kPassesMax = 20;
constexpr uint64_t kFullRunSeconds = 60;

// Kinds of fault of which any one is enough.
using Alternatives = std::vector<std::string>;

ScheduleOptions ScheduleOf(const RoundsOptions& options) {
  ScheduleOptions schedule{.seed = options.seed, .time_ms = options.seconds * 1000, .groups = {}};
  schedule.groups.resize(4);  // the schedule needs one list for each FaultGroup
  for (const std::string& name : options.faults) {
    const FaultEntry* fault = FindFault(name);
    if (fault->alone_ms > 0) {
      schedule.alone.push_back({.kind = name, .length_ms = fault->alone_ms});
    } else {
      schedule.groups[static_cast<size_t>(fault->group)].push_back(name);
    }
  }
  return schedule;
}

std::vector<Alternatives> ListRequired(const RoundsOptions& options) {
  std::vector<Alternatives> required;
  if (options.runs_each_fault_once) {
    for (const std::string& name : options.faults) required.push_back({name});
  } else if (options.seconds >= kFullRunSeconds) {
    // A slow disk damages nothing, and a power failure often finds no unsynced write.
    required = {{"kill"}, {"pause"}, {"sync-error", "disk-full", "bit-flip", "bit-rot"}};
  }
  for (Alternatives& kinds : required) {
    std::erase_if(kinds, [&](const std::string& kind) {
      return std::ranges::count(options.faults, kind) == 0;
    });
  }
  std::erase(required, Alternatives());
  return required;
}

}  // namespace

Status RunRounds(const RoundsOptions& options, const RoundRunner& run,
                 const std::function<bool(const std::string& kind)>& has_had_effect) {
  if (!options.runs_each_fault_once) {
    for (const auto& round : MakeRounds(ScheduleOf(options))) KEEL_RETURN_IF_ERROR(run(round));
  }
  RoundsOptions left = options;
  for (int pass = 0;; pass++, left.seed++) {
    left.faults.clear();
    for (const Alternatives& kinds : ListRequired(options)) {
      if (std::ranges::any_of(kinds, has_had_effect)) continue;
      left.faults.push_back(kinds[left.seed % kinds.size()]);
    }
    if (left.faults.empty()) return {};
    if (pass == kPassesMax) {
      return Internal("these faults never had an effect: " + Join(left.faults, ", "));
    }
    for (const auto& round : MakeRoundsWithEachKindOnce(ScheduleOf(left))) {
      KEEL_RETURN_IF_ERROR(run(round));
    }
  }
}

}  // namespace keel::jepsen
