// A campaign runs many seeds: it chooses the next seed and adds up the results.
//
// Each seed aims at certain cells of the coverage matrix (see cells.h). The campaign looks at the
// next few seeds and picks the one that aims at the least covered cells. The choice depends only on
// the options and on the results so far. One thread.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>
#include <vector>

#include "tests/sim/raft/cells.h"
#include "tests/sim/raft/runner.h"

namespace keel::sim {

struct Totals {
  const Chart* chart = &CoreChart();
  uint64_t seeds = 0;
  uint64_t violations = 0;
  uint64_t failed_seeds = 0;
  // seeds in which a leader was elected and a write acknowledged during faults
  uint64_t productive_seeds = 0;
  Micros simulated = 0;
  ClientTally tally;
  std::array<uint64_t, kFaultKinds> faults{};
  Matrix matrix;
  std::vector<double> leader_after_timeouts;

  void Add(const SeedResult& result);
  [[nodiscard]] uint64_t EmptyCells() const;
  [[nodiscard]] double simulated_s() const { return static_cast<double>(simulated) / kSecond; }
  // Percentile of the times from healing to a leader, in election timeouts; 0 if there are none.
  [[nodiscard]] double LeaderPercentile(uint32_t percent) const;
};

// Upper limit for the 99th percentile of the time from healing to a leader, in election timeouts.
inline constexpr double kLeaderTimeoutsP99Max = 5;

// Returns why a run without violations still fails, or "" if it succeeds. Only a full run
// must cover every cell and meet the limit above.
[[nodiscard]] std::string_view WhyNotGoodEnough(const Totals& totals, bool is_full);

// The limits after which a run without violations ends.
struct RunLimits {
  uint64_t seeds = 0;    // 0: no limit
  uint64_t seconds = 0;  // of real time; 0: no limit
  // If a cell is still empty at one of these limits, the run continues up to this total number of
  // seeds.
  uint64_t covering_seeds = 0;
};

[[nodiscard]] bool IsDone(const Totals& totals, const RunLimits& limits, double real_s);

class Campaign {
 public:
  explicit Campaign(uint64_t first_seed, const Chart& chart = CoreChart())
      : next_seed_(first_seed), totals_{.chart = &chart} {}

  [[nodiscard]] uint64_t PickSeed();
  void Add(const SeedResult& result) { totals_.Add(result); }
  [[nodiscard]] const Totals& totals() const { return totals_; }

 private:
  [[nodiscard]] double WorthOf(uint64_t seed) const;

  uint64_t next_seed_;
  std::vector<uint64_t> window_;  // the candidates for the next seed, ascending
  Totals totals_;
};

}  // namespace keel::sim
