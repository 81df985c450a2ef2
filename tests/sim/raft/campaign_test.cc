// Tests of the targets that a run must meet besides having no violation.
#include "tests/sim/raft/campaign.h"

#include <gtest/gtest.h>

#include "tests/sim/raft/cells.h"

namespace keel::sim {
namespace {

// Returns the totals of a hundred seeds that meet every target.
Totals GoodTotals() {
  Totals totals;
  totals.seeds = totals.productive_seeds = 100;
  totals.simulated = 1'000 * kSecond;
  totals.tally.offered = 100'000;
  totals.tally.acknowledged = 1;
  totals.leader_after_timeouts.assign(100, 2.0);
  for (const Cell& cell : PossibleCells()) {
    totals.matrix.cells[static_cast<size_t>(cell.fault)][static_cast<size_t>(cell.phase)] = 1;
  }
  return totals;
}

constexpr bool kFull = true;
constexpr bool kShort = false;

TEST(SimVerdict, FullRunMustMeetItsTargets) {
  EXPECT_EQ(WhyNotGoodEnough(GoodTotals(), kFull), "");
  Totals slow_to_lead = GoodTotals();
  for (size_t i = 0; i < 2; ++i) slow_to_lead.leader_after_timeouts[i] = 5.1;
  EXPECT_NE(WhyNotGoodEnough(slow_to_lead, kFull), "");
  Totals uncovered = GoodTotals();
  uncovered.matrix = Matrix();
  EXPECT_NE(WhyNotGoodEnough(uncovered, kFull), "");
}

TEST(SimVerdict, ShortRunsHaveNoTargets) {
  Totals poor = GoodTotals();
  poor.matrix = Matrix();
  poor.leader_after_timeouts.assign(100, 50.0);
  EXPECT_EQ(WhyNotGoodEnough(poor, kShort), "");
}

TEST(SimVerdict, RunContinuesPastItsTimeUntilAllCellsAreCovered) {
  const RunLimits limits{.seconds = 60, .covering_seeds = 80};
  Totals uncovered = GoodTotals();
  uncovered.matrix = Matrix();
  uncovered.seeds = 79;
  EXPECT_FALSE(IsDone(uncovered, limits, 500));
  uncovered.seeds = 80;
  EXPECT_TRUE(IsDone(uncovered, limits, 500));
  EXPECT_FALSE(IsDone(uncovered, limits, 59));
  Totals covered = GoodTotals();
  covered.seeds = 20;
  EXPECT_TRUE(IsDone(covered, limits, 60));
  EXPECT_TRUE(IsDone(uncovered, {.seeds = 80}, 1));
  EXPECT_FALSE(IsDone(uncovered, {.seeds = 80, .covering_seeds = 81}, 1));
  EXPECT_TRUE(IsDone(uncovered, {.seconds = 60}, 60))
      << "without covering_seeds the run must end when its time is up";
}

TEST(SimVerdict, RunWithTooLittleLoadFails) {
  Totals idle = GoodTotals();
  idle.tally.offered = 99'999;
  EXPECT_NE(WhyNotGoodEnough(idle, kShort), "");
  Totals mute = GoodTotals();
  mute.productive_seeds = 94;
  EXPECT_NE(WhyNotGoodEnough(mute, kShort), "");
  Totals refused = GoodTotals();
  refused.tally.acknowledged = 0;
  EXPECT_NE(WhyNotGoodEnough(refused, kShort), "");
}

}  // namespace
}  // namespace keel::sim
