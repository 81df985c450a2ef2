// The matrix of keel-sim-node: the faults and phases of whole nodes, and the pairs that cannot
// occur together.
#pragma once

#include "tests/sim/raft/cells.h"

namespace keel::nodesim {

[[nodiscard]] const sim::Chart& NodeChart();
// Returns whether the cell needs an archive.
[[nodiscard]] bool IsOfArchive(const sim::Cell& cell);

}  // namespace keel::nodesim
