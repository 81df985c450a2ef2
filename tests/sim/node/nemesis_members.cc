// The faults of single members: of their processes, disks and clocks.
#include <algorithm>
#include <utility>
#include <vector>

#include "base/check.h"
#include "kv/engine/sstable_files.h"
#include "tests/sim/node/nemesis.h"

namespace keel::nodesim {

namespace {

constexpr char kWal[] = "/data/wal";
constexpr uint64_t kDayUs = uint64_t{86'400} * 1'000'000;
// A member that was paused may use the reading of another member's clock for at most this long.
constexpr uint64_t kClockReadingAgeMaxUs = 15'000'000;
constexpr uint64_t kSkewMillionthsMax = 45'000;  // within the limit of raft::Options

}  // namespace

// Simulates a power failure, or the death of the process alone for kKill.
bool Nemesis::StartCrash(FaultKind kind) {
  MemberSlot* slot = PickUp();
  if (slot == nullptr) return false;
  Count(kind);
  simulation_->Kill(*slot, kind == FaultKind::kKill ? simfs::Loss{.mode = simfs::LossMode::kNothing}
                                                    : slot->member->AnyLossNow());
  simulation_->StartLater(*slot, Duration());
  return true;
}

// All members lose power at the same moment, and get it back at different times.
bool Nemesis::StartOutage() {
  if (PickUp() == nullptr) return false;
  Count(FaultKind::kOutage);
  const uint64_t dark_us = Duration();
  if (prng_.OneIn(2)) LoseArchivePower();
  for (MemberSlot& slot : simulation_->slots()) {
    if (!slot.member->IsUp() || slot.is_stopping) continue;
    simulation_->Kill(slot, slot.member->AnyLossNow());
    simulation_->StartLater(slot, dark_us + prng_.Below(500'000));
  }
  return true;
}

bool Nemesis::StartStop() {
  MemberSlot* slot = PickUp();
  if (slot == nullptr) return false;
  Count(FaultKind::kStop);
  simulation_->Stop(*slot,
                    [this, slot] { simulation_->StartLater(*slot, is_over_ ? 0 : Duration()); });
  return true;
}

bool Nemesis::StartSlowDisk() {
  MemberSlot* slot = PickUp();
  if (slot == nullptr) return false;
  slot->member->SetDiskPace({.least_us = 2'000, .most_us = prng_.Between(10'000, 200'000)});
  Begin(FaultKind::kSlowDisk, [slot, starts = slot->member->starts()] {
    if (!slot->member->IsUp() || slot->member->starts() != starts) return;
    slot->member->SetDiskPace({.least_us = 20, .most_us = 1'500});
  });
  return true;
}

bool Nemesis::StartStalledDisk() {
  MemberSlot* slot = PickUp();
  if (slot == nullptr || slot->member->is_paused()) return false;
  slot->member->SetDiskStalled(true);
  Begin(FaultKind::kStalledDisk, [slot, starts = slot->member->starts()] {
    if (!slot->member->IsUp() || slot->member->starts() != starts) return;
    if (!slot->member->is_paused()) slot->member->SetDiskStalled(false);
  });
  return true;
}

bool Nemesis::StartDegradingDisk() {
  MemberSlot* slot = PickUp();
  if (slot == nullptr) return false;
  Begin(FaultKind::kDegradingDisk, [slot] {
    if (slot->member->IsUp()) slot->member->SetDiskPace({.least_us = 20, .most_us = 1'500});
  });
  DegradeDisk(slot, last_id_, prng_.Between(10'000, 100'000));
  return true;
}

// Makes the disk slower by half after every few of its tasks, for as long as the fault lasts.
void Nemesis::DegradeDisk(MemberSlot* slot, uint64_t fault, uint64_t task_us) {
  if (std::ranges::find(active_, fault, &Active::id) == active_.end()) return;
  if (slot->member->IsUp()) slot->member->SetDiskPace({.least_us = task_us, .most_us = task_us});
  simulation_->timeline().After(3 * task_us, [this, slot, fault, task_us] {
    DegradeDisk(slot, fault, task_us + task_us / 2);
  });
}

// Stalls one member, as a slow store does, or all of them, as one huge command does.
bool Nemesis::StartStalledApply() {
  const MemberSlot* const chosen = PickUp();
  if (chosen == nullptr) return false;
  Count(FaultKind::kStalledApply);
  const bool stalls_all = prng_.OneIn(2);
  std::vector<std::pair<SimMember*, uint64_t>> stalled;
  for (MemberSlot& slot : simulation_->slots()) {
    if (!slot.member->IsUp() || (!stalls_all && &slot != chosen)) continue;
    slot.member->SetApplyStalled(true);
    stalled.emplace_back(slot.member, slot.member->starts());
  }
  Continue(FaultKind::kStalledApply, Duration() + prng_.Below(1'500'000), [stalled] {
    for (const auto& [member, starts] : stalled) {
      if (member->IsUp() && member->starts() == starts && !member->is_paused())
        member->SetApplyStalled(false);
    }
  });
  return true;
}

bool Nemesis::StartFullDisk() {
  MemberSlot* slot = PickUp();
  if (slot == nullptr || simulation_->phases().IsUnderWay(sim::Phase::kDiskFull)) return false;
  simfs::SimulatedFileSystem& files = slot->member->files();
  const uint64_t left_bytes = 1 + prng_.Below(4'096);
  files.SetCapacity(files.UsedBytes() + left_bytes);
  // Half of the time, the member measures its disk before a write fails.
  const bool is_measured = left_bytes % 2 == 0;
  if (is_measured) {
    node::Node& node = slot->member->node();
    node.ReportDisk({left_bytes, 4'096, node.status().applied, /*is_low=*/true});
  }
  const uint64_t key = slot->member->id().value();
  Begin(FaultKind::kFullDisk, [this, &files, key, slot, is_measured] {
    if (is_measured && slot->member->IsUp()) slot->member->node().ReportDisk({});
    files.SetCapacity(0);
    simulation_->phases().End(sim::Phase::kDiskFull, key);
  });
  simulation_->phases().Begin(sim::Phase::kDiskFull, key);
  return true;
}

// Lets the next sync of the log or the vote fail. The node must stop, and is started again later.
bool Nemesis::StartBrokenSync() {
  MemberSlot* slot = PickUp();
  if (slot == nullptr || slot->may_fail || slot->member->is_paused()) return false;
  slot->may_fail = true;
  auto broke = std::make_shared<bool>(false);
  // A full disk may be reported only when written pages are synced, and must stop the node just the
  // same.
  const Status failure = prng_.OneIn(2) ? ResourceExhausted("fsync: No space left on device")
                                        : Unavailable("fsync: Input/output error");
  slot->member->files().SetHook(
      [broke, failure](const simfs::Operation& operation) -> simfs::Fault {
        const bool is_log = operation.path.starts_with(kWal) || operation.path == "/data/vote";
        if (operation.kind != simfs::OperationKind::kSync || !is_log || *broke) return {};
        *broke = true;
        return {.kind = simfs::Fault::Kind::kError, .status = failure};
      });
  Begin(FaultKind::kBrokenSync, [this, slot, broke, starts = slot->member->starts()] {
    const bool is_same = slot->member->IsUp() && slot->member->starts() == starts;
    if (!is_same) return;
    slot->member->files().SetHook({});
    if (!*broke) {
      slot->may_fail = false;
      return;
    }
    // The member may be paused, or may have learned of the failure only now, so check again later.
    simulation_->timeline().After(1'000'000, [this, slot, starts] {
      const bool goes_on = slot->member->IsUp() && slot->member->starts() == starts &&
                           !slot->member->is_paused() && slot->member->failure().ok() &&
                           !slot->is_stopping;
      if (!goes_on) return;
      simulation_->checker().Report("stops-on-failed-sync", slot->member->id(),
                                    "the member keeps running after a failed sync of its log");
    });
  });
  return true;
}

bool Nemesis::AllMembersHaveTheirData() {
  for (const MemberSlot& slot : simulation_->slots()) {
    if (!slot.is_retired && slot.has_lost_data) return false;
  }
  return true;
}

// Only a minority of the voters may lose synced data. To be safe, only one voter at a time does,
// and only in a committed config that is not joint.
bool Nemesis::MayLoseDisk(const MemberSlot& slot) {
  MemberSlot* leader = simulation_->WorkingLeader();
  if (is_over_ || leader == nullptr || !AllMembersHaveTheirData()) return false;
  const raft::Raft& core = leader->member->node().core();
  const raft::Config& config = core.config();
  if (config.IsJoint() || core.configs().current_index() > core.commit()) return false;
  if (requested_change_.has_value()) return false;
  // A member that has not received the config yet may still count votes by an older one.
  for (const MemberSlot& other : simulation_->slots()) {
    if (other.is_retired || config.Find(other.member->id()) == nullptr) continue;
    if (!other.member->IsUp()) return false;
    if (other.member->node().core().config() != config) return false;
  }
  return !config.IsVoter(slot.member->id()) || config.VoterCount() >= 3;
}

// Flips bits anywhere in the log. After a clean stop the whole log is known to be synced.
void Nemesis::FlipBits(MemberSlot& slot) {
  simfs::SimulatedFileSystem& files = slot.member->files();
  const auto names = files.List(kWal);
  if (!names.ok() || names->empty()) return;
  for (uint64_t flips = prng_.Between(1, 4); flips > 0; --flips) {
    const std::string path = std::string(kWal) + "/" + (*names)[prng_.Below(names->size())];
    const auto size_bytes = files.SizeBytes(path);
    if (!size_bytes.ok() || *size_bytes == 0) continue;
    const Status flipped = files.FlipBit(path, prng_.Below(*size_bytes * 8));
    KEEL_CHECK(flipped.ok()) << flipped;
  }
  simulation_->checker_feed().OnTampered(slot.member->id());
}

bool Nemesis::StartDamage() {
  MemberSlot* slot = PickUp();
  if (slot == nullptr || !MayLoseDisk(*slot)) return false;
  simulation_->MarkDataLoss(*slot);
  Count(FaultKind::kDamage);
  simulation_->Stop(*slot, [this, slot] {
    FlipBits(*slot);
    simulation_->StartLater(*slot, is_over_ ? 0 : prng_.Below(1'000'000));
  });
  return true;
}

bool Nemesis::AllVotersHoldAllOf(NodeId id) {
  const raft::HashChain& disk = simulation_->checker().DiskOf(id);
  const raft::Config& config = simulation_->Leader()->member->node().core().config();
  return std::all_of(config.members().begin(), config.members().end(), [&](const auto& member) {
    return !member.IsVoter() ||
           simulation_->checker().DiskOf(member.id).AgreesAt(disk, disk.last());
  });
}

// Restores an older copy of a member's directory, as an operator may do with a machine's image. The
// other voters must hold all its entries, and its vote must be unchanged: no cluster tolerates the
// loss of the only other copy of a committed entry, or of a vote.
bool Nemesis::StartLyingDisk() {
  const auto is_usable = [](const OldCopy& copy) {
    const node_test::SimMember& member = *copy.slot->member;
    if (!member.IsUp() || member.starts() != copy.starts || copy.slot->is_stopping) return false;
    const raft::Raft& core = copy.slot->member->node().core();
    return core.vote() == copy.vote && core.log().base() == copy.base;
  };
  if (!old_copy_.has_value() || !is_usable(*old_copy_)) {
    old_copy_.reset();
    MemberSlot* slot = PickUp();
    if (slot == nullptr) return false;
    const raft::Raft& core = slot->member->node().core();
    old_copy_ = OldCopy{.slot = slot,
                        .starts = slot->member->starts(),
                        .vote = core.vote(),
                        .base = core.log().base(),
                        .disk = slot->member->files().ImageNow()};
    return false;
  }
  MemberSlot* const slot = old_copy_->slot;
  if (!MayLoseDisk(*slot) || !AllVotersHoldAllOf(slot->member->id())) return false;
  simulation_->MarkDataLoss(*slot);
  Count(FaultKind::kLyingDisk);
  simulation_->Kill(*slot, {.mode = simfs::LossMode::kNothing});
  slot->member->files().Restore(old_copy_->disk);
  old_copy_.reset();
  simulation_->checker_feed().OnTampered(slot->member->id());
  simulation_->StartLater(*slot, prng_.Below(1'000'000));
  return true;
}

bool Nemesis::StartLostState() {
  MemberSlot* slot = PickUp();
  if (slot == nullptr || !MayLoseDisk(*slot)) return false;
  simulation_->MarkDataLoss(*slot);
  Count(FaultKind::kLostState);
  kv::SSTableFiles* const sstables = slot->member->node().view()->engine()->sstables();
  if (sstables != nullptr && prng_.OneIn(2)) {
    (void)sstables->NoteDamage("the nemesis has damaged an SSTable");
    --slot->lost_data_at_start;  // the repair needs no restart
    return true;
  }
  simulation_->Kill(*slot, {.mode = simfs::LossMode::kNothing});
  const Status lost = slot->member->LoseState();
  KEEL_CHECK(lost.ok()) << lost;
  simulation_->StartLater(*slot, prng_.Below(1'000'000));
  return true;
}

// Sets the wall clock of one voter forward or back by up to a month. The cluster must have at least
// three voters, so that most clocks are right.
void Nemesis::StartWrongClock() {
  MemberSlot* const leader = simulation_->WorkingLeader();
  if (leader == nullptr || requested_change_.has_value() ||
      simulation_->now_us() < clocks_right_from_us_ ||
      simulation_->tracker().tally().acknowledged_writes == 0) {
    return;
  }
  const raft::Raft& core = leader->member->node().core();
  const raft::Config& config = core.config();
  if (config.VoterCount() < 3 || core.configs().current_index() > core.commit()) return;
  MemberSlot* const slot = PickUp();
  if (slot == nullptr) return;
  const uint64_t days = prng_.Between(1, 30);
  const bool is_ahead = prng_.OneIn(2);
  node_test::SimClock& clock = slot->member->clock();
  clock.SetWallAheadUs(is_ahead ? days * kDayUs : -days * kDayUs);
  simulation_->Log("the wall clock of member " + std::to_string(slot->member->id().value()) +
                   " is " + std::to_string(days) + " days " + (is_ahead ? "ahead" : "behind"));
  clocks_right_from_us_ = UINT64_MAX;
  const bool pauses_all = slot == leader && prng_.OneIn(2);
  const uint64_t pause_us = pauses_all ? 4 * simulation_->profile().election_timeout() : 0;
  Count(FaultKind::kSkew);
  Continue(FaultKind::kSkew, pause_us + Duration(), [this, &clock] {
    clock.SetWallAheadUs(0);
    clocks_right_from_us_ = simulation_->now_us() + kClockReadingAgeMaxUs;
  });
  if (!pauses_all) return;
  // After this pause, the leader has no recent reading of the other clocks.
  for (MemberSlot& each : simulation_->slots()) {
    if (!each.member->IsUp() || each.is_stopping || each.member->is_paused()) continue;
    Continue(FaultKind::kPause, pause_us, Pause(&each));
  }
}

bool Nemesis::StartSkew() {
  MemberSlot* slot = PickUp();
  if (slot == nullptr) return false;
  const bool stays_good = simulation_->profile().has_good_clocks;
  const uint64_t millionths = prng_.Between(1'000, kSkewMillionthsMax) / (stays_good ? 10 : 1);
  node_test::SimClock& clock = slot->member->clock();
  clock.SetPace(prng_.OneIn(2) ? node_test::SimClock::Pace{.fast_millionths = millionths}
                               : node_test::SimClock::Pace{.slow_millionths = millionths});
  if (!stays_good && prng_.OneIn(2) && simulation_->now_us() >= clocks_right_from_us_) {
    clock.SetWallAheadUs(prng_.Below(120'000'000));
  }
  Begin(FaultKind::kSkew, [&clock] { clock.SetPace({}); });
  return true;
}

bool Nemesis::StartPause() {
  MemberSlot* slot = PickUp();
  if (slot == nullptr || slot->member->is_paused()) return false;
  Begin(FaultKind::kPause, Pause(slot));
  return true;
}

std::function<void()> Nemesis::Pause(MemberSlot* slot) {
  slot->member->SetPaused(true);
  simulation_->shared_archive().SetPaused(slot->member->id(), true);
  return [this, slot, starts = slot->member->starts()] {
    if (slot->member->IsUp() && slot->member->starts() == starts) {
      slot->member->SetPaused(false);
      simulation_->shared_archive().SetPaused(slot->member->id(), false);
    }
  };
}

}  // namespace keel::nodesim
