#include "tests/sim/node/chart.h"

namespace keel::nodesim {

namespace {

using sim::FaultKind;
using sim::Phase;

bool IsArchiveFault(FaultKind fault) { return fault >= FaultKind::kArchiveSlow; }
bool IsArchivePhase(Phase phase) { return phase == Phase::kHandOver || phase == Phase::kGap; }

// A cell with an archive matters only if the archive fails while a leader writes to it, or if the
// leader changes meanwhile. The other pairs occur by chance.
std::string_view WhyLeftToChance(const sim::Cell& cell) {
  if (IsArchiveFault(cell.fault)) {
    const bool matters = IsArchivePhase(cell.phase) || cell.phase == Phase::kSteady ||
                         cell.phase == Phase::kElection;
    return matters ? ""
                   : "left to chance: no leader writes to the archive in this phase, or the phase "
                     "does not matter to it";
  }
  if (!IsArchivePhase(cell.phase)) return "";
  switch (cell.fault) {
    case FaultKind::kCrash:
    case FaultKind::kKill:
    case FaultKind::kStop:
    case FaultKind::kOutage:
    case FaultKind::kCut:
    case FaultKind::kPause:
    case FaultKind::kTransfer:
      return "";
    default:
      return "left to chance: the fault does not affect the leader";
  }
}

std::string_view WhyImpossible(const sim::Cell& cell) {
  // Pairs that are impossible for cores are impossible for nodes too.
  const std::string_view why = sim::WhyImpossible(cell);
  if (!why.empty()) return why;
  if (const std::string_view left = WhyLeftToChance(cell); !left.empty()) return left;
  if (cell.fault == FaultKind::kFullDisk && cell.phase == Phase::kDiskFull) {
    return "only one disk is full at a time";
  }
  const bool loses = cell.fault == FaultKind::kDamage || cell.fault == FaultKind::kLostState;
  if (cell.fault == FaultKind::kLyingDisk && cell.phase != Phase::kSteady) {
    return "left to chance: an older copy of the disk is seldom available";
  }
  const bool leaves = cell.fault == FaultKind::kRemove || cell.fault == FaultKind::kReplace ||
                      cell.fault == FaultKind::kRemoveLeader;
  if (loses && cell.phase == Phase::kJoint) {
    return "disks may lose data only on a minority of every config in force, so the config must "
           "settle first";
  }
  if (loses && cell.phase == Phase::kRepair) return "only one member at a time may lose its data";
  if (leaves && cell.phase == Phase::kRepair) {
    return "no voter may leave while another one is being repaired: too few would be left";
  }
  return "";
}

}  // namespace

bool IsOfArchive(const sim::Cell& cell) {
  return IsArchiveFault(cell.fault) || IsArchivePhase(cell.phase);
}

const sim::Chart& NodeChart() {
  static const sim::Chart chart = [] {
    sim::Chart nodes{.why_impossible = &WhyImpossible, .aims = 20};
    for (size_t fault = 0; fault < sim::kFaultKinds; ++fault) {
      // Replacing a member covers the loss of its whole directory.
      if (static_cast<FaultKind>(fault) == FaultKind::kWipe) continue;
      // Only the simulation of cores changes priorities.
      if (static_cast<FaultKind>(fault) == FaultKind::kPriority) continue;
      nodes.faults.push_back(static_cast<FaultKind>(fault));
    }
    for (size_t phase = 0; phase < sim::kPhases; ++phase) {
      nodes.phases.push_back(static_cast<Phase>(phase));
    }
    return sim::MakeChart(std::move(nodes));
  }();
  return chart;
}

}  // namespace keel::nodesim
