#include "jepsen/checker/workloads/fault_periods.h"

#include <algorithm>

namespace keel::jepsen {

void FaultPeriods::Add(std::span<const Event> faults, const std::string& kind, int64_t after_ns) {
  for (const Event& event : faults) {
    if (event.f == "start-" + kind) periods_.push_back({.begin_ns = *event.time_ns});
    if (event.f != "stop-" + kind || periods_.empty()) continue;
    periods_.back().end_ns = *event.time_ns + after_ns;
  }
}

bool FaultPeriods::Overlap(Period period) const {
  return std::ranges::any_of(periods_, [&](const Period& fault) {
    return fault.begin_ns <= period.end_ns && period.begin_ns <= fault.end_ns;
  });
}

}  // namespace keel::jepsen
