// The faults of the archive: of its disk, of its machine, and of leaders that die while they write
// to it.
#include "tests/sim/node/nemesis.h"

namespace keel::nodesim {

bool Nemesis::StartArchiveFault(FaultKind kind) {
  SharedArchive& shared_archive = simulation_->shared_archive();
  if (!shared_archive.is_on() || IsActive(kind)) return false;
  switch (kind) {
    case FaultKind::kArchiveSlow:
      shared_archive.SetSlow(true);
      Begin(kind, [&shared_archive] { shared_archive.SetSlow(false); });
      return true;
    case FaultKind::kArchiveFull:
      shared_archive.SetFull(true);
      Begin(kind, [&shared_archive] { shared_archive.SetFull(false); });
      return true;
    case FaultKind::kArchiveErrors:
      shared_archive.SetErrors(
          static_cast<uint32_t>(prng_.OneIn(2) ? 1'000 : prng_.Between(20, 300)));
      Begin(kind, [&shared_archive] { shared_archive.SetErrors(0); });
      return true;
    case FaultKind::kArchivePower:
      LoseArchivePower();
      return true;
    case FaultKind::kArchiveTorn:
      return StartArchiveDeath();
    default:
      return false;
  }
}

void Nemesis::LoseArchivePower() {
  if (!simulation_->shared_archive().is_on() || is_over_) return;
  Count(FaultKind::kArchivePower);
  simulation_->shared_archive().LosePower();
}

// Kills the leader between two file operations of an archive write. In half of the cases the
// archive's machine loses power soon afterwards, when a new leader may already have continued from
// the unsynced files.
bool Nemesis::StartArchiveDeath() {
  MemberSlot* leader = simulation_->Leader();
  if (leader == nullptr || leader->is_stopping) return false;
  simulation_->shared_archive().KillWithin(leader->member->id(), [this, leader] {
    if (is_over_ || !leader->member->IsUp()) return;
    Count(FaultKind::kArchiveTorn);
    simulation_->Kill(*leader, {.mode = simfs::LossMode::kNothing});
    simulation_->StartLater(*leader, Duration());
    if (prng_.OneIn(2)) {
      simulation_->timeline().After(prng_.Below(3'000'000), [this] { LoseArchivePower(); });
    }
  });
  return true;
}

// Lets all writes to the archive fail until members delete log entries that are not archived.
void Nemesis::ProvokeGap() {
  SharedArchive& shared_archive = simulation_->shared_archive();
  if (!shared_archive.is_on() || IsActive(FaultKind::kArchiveErrors)) return;
  shared_archive.SetErrors(1'000);
  Begin(FaultKind::kArchiveErrors, [&shared_archive] { shared_archive.SetErrors(0); });
}

}  // namespace keel::nodesim
