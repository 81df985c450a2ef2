// The periods in which faults suspend a promise of the store, so that a checker must not demand it.
// This is a plain value. Its times are those of the history.
#pragma once

#include <cstdint>
#include <limits>
#include <span>
#include <string>
#include <vector>

#include "jepsen/history/op.h"

namespace keel::jepsen {

struct Period {
  int64_t begin_ns = 0;
  int64_t end_ns = std::numeric_limits<int64_t>::max();
};

class FaultPeriods {
 public:
  // Adds each fault of this kind among the events of the nemesis, and `after_ns` after its end.
  void Add(std::span<const Event> faults, const std::string& kind, int64_t after_ns);
  [[nodiscard]] bool Overlap(Period period) const;

 private:
  std::vector<Period> periods_;
};

}  // namespace keel::jepsen
