// The cells of the coverage matrix: each is a fault that starts during a phase. This file says
// which cells exist, which are impossible, and which ones a seed aims at.
//
// The aims of a seed depend on the seed alone, so that a seed replays in the same way whatever was
// covered before. A campaign raises coverage by choosing among seeds. All data is immutable.
#pragma once

#include <string_view>
#include <vector>

#include "tests/sim/raft/phases.h"

namespace keel::sim {

struct Cell {
  FaultKind fault;
  Phase phase;

  friend bool operator==(const Cell&, const Cell&) = default;
};

// The matrix of one simulator: its faults, its phases and the combinations that are possible.
struct Chart {
  std::vector<FaultKind> faults;
  std::vector<Phase> phases;
  // Returns why the cell cannot be covered, or "" if it can.
  std::string_view (*why_impossible)(const Cell& cell) = nullptr;
  size_t aims = 10;            // number of cells that one seed aims at
  std::vector<Cell> possible;  // all cells that can be covered, in a fixed order
};
// Fills in `possible`.
[[nodiscard]] Chart MakeChart(Chart chart);

// The matrix of keel-sim, which simulates Raft cores without the rest of a node.
[[nodiscard]] const Chart& CoreChart();
[[nodiscard]] bool IsMemberChange(FaultKind fault);
[[nodiscard]] std::string_view WhyImpossible(const Cell& cell);

[[nodiscard]] inline const std::vector<Cell>& PossibleCells(const Chart& chart = CoreChart()) {
  return chart.possible;
}
[[nodiscard]] std::vector<Cell> AimsOf(uint64_t seed, const Chart& chart = CoreChart());

}  // namespace keel::sim
