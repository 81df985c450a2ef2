// Writes the JSON from which assets/timeline.js draws the timeline. This function is pure.
#pragma once

#include <span>
#include <string>

#include "jepsen/report/analysis.h"

namespace keel::jepsen {

struct AnomalyMark {
  std::string name;
  int64_t time_ns = 0;
};

// The result contains no "<", so it may stand in a script element. Its times are in milliseconds.
[[nodiscard]] std::string MakeTimelineData(const Analysis& analysis,
                                           std::span<const AnomalyMark> anomalies);

}  // namespace keel::jepsen
