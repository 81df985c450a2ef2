// Tests of the coverage matrix: how cells are counted, which cells are impossible, and how a
// campaign picks seeds for empty cells.
#include <gtest/gtest.h>

#include "tests/sim/raft/campaign.h"
#include "tests/sim/raft/cells.h"
#include "tests/sim/raft/phases.h"

namespace keel::sim {
namespace {

uint32_t CountOf(const Matrix& matrix, FaultKind fault, Phase phase) {
  return matrix.cells[static_cast<size_t>(fault)][static_cast<size_t>(phase)];
}

TEST(SimPhases, CellCountsIfTheFaultStartsDuringThePhaseAndThePhaseEnds) {
  PhaseTracker phases(nullptr);
  phases.FaultStarted(FaultKind::kCut);
  phases.Begin(Phase::kJoint, 1);
  phases.FaultStarted(FaultKind::kLoss);
  EXPECT_EQ(CountOf(phases.matrix(), FaultKind::kLoss, Phase::kJoint), 0u);
  phases.End(Phase::kJoint, 1);
  phases.FaultStarted(FaultKind::kPause);
  EXPECT_EQ(CountOf(phases.matrix(), FaultKind::kLoss, Phase::kJoint), 1u);
  EXPECT_EQ(CountOf(phases.matrix(), FaultKind::kCut, Phase::kJoint), 0u)
      << "the fault started before the phase";
  EXPECT_EQ(CountOf(phases.matrix(), FaultKind::kPause, Phase::kJoint), 0u)
      << "the fault started after the phase";
}

TEST(SimPhases, HostsHaveIndependentPhases) {
  PhaseTracker phases(nullptr);
  phases.Begin(Phase::kRestart, 1);
  phases.Begin(Phase::kRestart, 2);
  phases.End(Phase::kRestart, 1);
  EXPECT_TRUE(phases.IsUnderWay(Phase::kRestart));
  EXPECT_FALSE(phases.IsUnderWay(Phase::kRestart, 1));
  phases.EndAllOf(2);
  EXPECT_FALSE(phases.IsUnderWay(Phase::kRestart));
  EXPECT_EQ(phases.ended_count(Phase::kRestart), 2u);
}

TEST(SimCells, EveryImpossibleCellHasAReason) {
  size_t impossible = 0;
  const Chart& chart = CoreChart();
  for (const FaultKind fault : chart.faults) {
    for (const Phase phase : chart.phases) {
      const Cell cell{fault, phase};
      impossible += WhyImpossible(cell).empty() ? 0 : 1;
    }
  }
  EXPECT_EQ(PossibleCells().size() + impossible, chart.faults.size() * chart.phases.size());
}

TEST(SimCells, AimsDependOnTheSeedAndCoverAllCells) {
  EXPECT_EQ(AimsOf(7), AimsOf(7));
  EXPECT_NE(AimsOf(7), AimsOf(8));
  Matrix aimed;
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    for (const Cell& cell : AimsOf(seed)) {
      ++aimed.cells[static_cast<size_t>(cell.fault)][static_cast<size_t>(cell.phase)];
    }
  }
  for (const Cell& cell : PossibleCells()) {
    EXPECT_GT(CountOf(aimed, cell.fault, cell.phase), 0u)
        << ToString(cell.fault) << " in " << ToString(cell.phase);
  }
}

TEST(SimCampaign, PicksTheSeedThatAimsAtEmptyCells) {
  Campaign campaign(1);
  // All cells are covered except those that seed 17, one of the candidates, aims at.
  constexpr uint64_t kWanted = 17;
  SeedResult covered;
  for (auto& row : covered.matrix.cells) row.fill(1000);
  for (const Cell& cell : AimsOf(kWanted)) {
    covered.matrix.cells[static_cast<size_t>(cell.fault)][static_cast<size_t>(cell.phase)] = 0;
  }
  campaign.Add(covered);
  EXPECT_EQ(campaign.PickSeed(), kWanted);
  EXPECT_NE(campaign.PickSeed(), kWanted) << "a campaign must not run a seed twice";
}

TEST(SimCampaign, EmptyCellsAreCounted) {
  Totals totals;
  EXPECT_EQ(totals.EmptyCells(), PossibleCells().size());
  SeedResult one;
  one.matrix.cells[0][0] = 1;
  totals.Add(one);
  EXPECT_EQ(totals.EmptyCells(), PossibleCells().size() - 1);
}

}  // namespace
}  // namespace keel::sim
