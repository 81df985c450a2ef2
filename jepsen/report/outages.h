// Finds the outages of a run, which are the times in which no client got a write acknowledged, and
// explains each by what happened to the members. These are plain values and pure functions.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "jepsen/report/faults.h"
#include "jepsen/report/lanes.h"
#include "jepsen/report/load.h"

namespace keel::jepsen {

struct Outage {
  int64_t begin_ns = 0;
  int64_t end_ns = 0;
  bool has_ended = true;  // false if no write succeeded after it
  std::string cause;
  std::vector<FaultSpan> faults;  // active during the outage or just before it, the likeliest first

  [[nodiscard]] int64_t length_ns() const { return end_ns - begin_ns; }
};

// Returns the shortest gap that counts as an outage: 100 ms, or more if the clients write so rarely
// that such gaps are normal.
[[nodiscard]] int64_t ShortestOutageNs(std::span<const TimedCall> calls);
// `calls` must be in order of their begin. Ignores the time after `end_ns`, when the clients were
// told to stop.
[[nodiscard]] std::vector<Outage> FindOutages(std::span<const TimedCall> calls, int64_t end_ns);

// Sets the cause and the faults of the outage.
void ExplainOutage(const MemberHistory& members, std::span<const FaultSpan> faults, Outage* outage);

}  // namespace keel::jepsen
