#include "tests/sim/node/nemesis.h"

#include <algorithm>
#include <utility>

namespace keel::nodesim {

using sim::Phase;

namespace {

constexpr uint64_t kFirstActUs = 10'000;
// After this time, an aim that cannot be reached is given up.
constexpr uint64_t kAimTimeoutUs = 4'000'000;

}  // namespace

Nemesis::Nemesis(Simulation* stage, uint64_t seed)
    : simulation_(stage), prng_(seed ^ 0x6e656d65736973u), aims_(AimsOf(seed, NodeChart())) {
  simulation_->SetListener(this);
}

void Nemesis::Start() {
  simulation_->timeline().After(kFirstActUs, [this] { Act(); });
}

// Most faults are short; some last for several elections.
uint64_t Nemesis::Duration() {
  if (prng_.OneIn(5)) return prng_.Between(2'000'000, 7'000'000);
  if (prng_.OneIn(2)) return prng_.Between(10'000, 300'000);
  return prng_.Between(300'000, 2'000'000);
}

void Nemesis::Act() {
  if (is_over_) return;
  // A wrong clock belongs to no phase: it shows in the log's time, whatever else happens.
  if (prng_.OneIn(20)) StartWrongClock();
  if (simulation_->profile().uses_tcp) {
    MoveMachinesWithoutPower();
    if (prng_.OneIn(10)) StartTcpFault();
  }
  if (sim::IsReservedForPlans(simulation_->profile().seed, simulation_->now_us())) {
    if (!IsActive(FaultKind::kLeadsAgain)) (void)StartLeadsAgain();
  } else if (aim_ < aims_.size() && prng_.Chance(4, 5)) {
    FollowAim();
  } else if (active_.size() < simulation_->profile().faults_at_once) {
    const std::vector<FaultKind>& faults = NodeChart().faults;
    (void)Try(faults[prng_.Below(faults.size())]);
  }
  simulation_->timeline().After(simulation_->profile().fault_every.Pick(prng_), [this] { Act(); });
}

void Nemesis::FollowAim() {
  const sim::Cell& aim = aims_[aim_];
  if (aim_since_us_ == 0) aim_since_us_ = simulation_->now_us();
  if (simulation_->now_us() > aim_since_us_ + kAimTimeoutUs) return NextAim();
  if (strikes_) return;
  if (simulation_->phases().IsUnderWay(aim.phase)) {
    strikes_ = true;
    return Strike();
  }
  Provoke(aim);
}

void Nemesis::NextAim() {
  ++aim_;
  aim_since_us_ = 0;
  strikes_ = false;
}

void Nemesis::OnPhaseBegun(Phase phase) {
  if (is_over_ || strikes_ || aim_ >= aims_.size() || aim_since_us_ == 0) return;
  if (aims_[aim_].phase != phase) return;
  strikes_ = true;
  uint64_t delay_us = 0;
  if (prng_.OneIn(2)) delay_us = prng_.Below(2'000);
  if (phase == Phase::kElection && prng_.OneIn(3)) delay_us = prng_.Below(50'000);
  if (phase == Phase::kLeaseExpiry) delay_us = prng_.Below(200'000);
  if (phase == Phase::kSteady) delay_us = prng_.Below(200'000);
  simulation_->timeline().After(delay_us, [this] { Strike(); });
}

void Nemesis::Strike() {
  if (is_over_ || aim_ >= aims_.size() || !strikes_) return;
  strikes_ = false;
  const sim::Cell aim = aims_[aim_];
  if (!simulation_->phases().IsUnderWay(aim.phase)) return;
  if (Try(aim.fault)) NextAim();
}

void Nemesis::OnOutput(const raft::Output& out) {
  for (const raft::ConfigChangeResult& result : out.config_changes) {
    if (requested_change_.has_value() && result.refusal == raft::ConfigRefusal::kNone)
      Count(*requested_change_);
    requested_change_.reset();
  }
  for (const raft::TransferResult& result : out.transfers) {
    if (result.outcome == raft::TransferOutcome::kStarted) Count(FaultKind::kTransfer);
  }
}

void Nemesis::Provoke(const sim::Cell& aim) {
  switch (aim.phase) {
    case Phase::kElection:
      // A member change needs a leader, so let a member campaign because it is cut off.
      if (sim::IsMemberChange(aim.fault)) {
        const std::vector<NodeId> ids = Shuffled();
        if (ids.size() < 3 || IsActive(FaultKind::kCut)) return;
        return CutBetween(FaultKind::kCut, std::span(ids).first(1), std::span(ids).subspan(1));
      }
      if (MemberSlot* leader = simulation_->Leader()) {
        simulation_->Kill(*leader, {.mode = simfs::LossMode::kNothing});
        simulation_->StartLater(*leader, Duration());
      }
      return;
    case Phase::kJoint:
      if (!StartPromote() && !StartReplace()) (void)StartAdd();
      return;
    case Phase::kSnapshotSent:
    case Phase::kSnapshotInstalled:
      if (aim.fault == FaultKind::kDamage || aim.fault == FaultKind::kLostState) {
        return LeaveOneBehind();
      }
      // A member needs a snapshot if it joins after the log was compacted, or if it has lost its
      // state.
      if (!prng_.OneIn(2) || !StartLostState()) (void)StartAdd();
      return;
    case Phase::kTransfer:
      (void)StartTransfer();
      return;
    case Phase::kHandOver:
      if (!prng_.OneIn(2) || !StartTransfer()) (void)StartCrash(FaultKind::kKill);
      return;
    case Phase::kGap:
      ProvokeGap();
      return;
    case Phase::kRestart:
      (void)StartCrash(FaultKind::kCrash);
      return;
    case Phase::kDiskFull:
      (void)StartFullDisk();
      return;
    case Phase::kRepair:
      if (!prng_.OneIn(2) || !StartDamage()) (void)StartLostState();
      return;
    case Phase::kCompaction:   // happens by itself, because the logs are short
    case Phase::kLeaseExpiry:  // happen by themselves
    case Phase::kSteady:
      return;
  }
}

// Stops one member for so long that the others compact the log, so that it needs a snapshot. Used
// for faults that may start only while all members are healthy and have the same config.
void Nemesis::LeaveOneBehind() {
  for (const MemberSlot& slot : simulation_->slots()) {
    if (!slot.is_retired && !slot.member->IsUp()) return;
  }
  MemberSlot* slot = PickUp();
  if (slot == nullptr) return;
  simulation_->Kill(*slot, {.mode = simfs::LossMode::kNothing});
  simulation_->StartLater(*slot, prng_.Between(1'000'000, 5'000'000));
}

bool Nemesis::Try(FaultKind kind) {
  switch (kind) {
    case FaultKind::kLoss:
    case FaultKind::kDuplicate:
    case FaultKind::kReorder:
    case FaultKind::kDelay:
      return StartLinkFault(kind);
    case FaultKind::kCut:
    case FaultKind::kOneWay:
      return StartSplit(kind);
    case FaultKind::kBridge:
      return StartBridge();
    case FaultKind::kDeadBulk:
      return StartDeadBulk();
    case FaultKind::kHeldLane:
      return StartHeldLane();
    case FaultKind::kLeadsAgain:
      return StartLeadsAgain();
    case FaultKind::kStalledApply:
      return StartStalledApply();
    case FaultKind::kReset:
      return StartReset();
    case FaultKind::kCrash:
    case FaultKind::kKill:
      return StartCrash(kind);
    case FaultKind::kStop:
      return StartStop();
    case FaultKind::kOutage:
      return StartOutage();
    case FaultKind::kSkew:
      return StartSkew();
    case FaultKind::kPause:
      return StartPause();
    default:
      if (kind >= FaultKind::kArchiveSlow) return StartArchiveFault(kind);
      return TryDisk(kind) || TryOperator(kind);
  }
}

bool Nemesis::TryDisk(FaultKind kind) {
  switch (kind) {
    case FaultKind::kSlowDisk:
      return StartSlowDisk();
    case FaultKind::kStalledDisk:
      return StartStalledDisk();
    case FaultKind::kDegradingDisk:
      return StartDegradingDisk();
    case FaultKind::kFullDisk:
      return StartFullDisk();
    case FaultKind::kBrokenSync:
      return StartBrokenSync();
    case FaultKind::kDamage:
      return StartDamage();
    case FaultKind::kLyingDisk:
      return StartLyingDisk();
    case FaultKind::kLostState:
      return StartLostState();
    default:
      return false;
  }
}

bool Nemesis::TryOperator(FaultKind kind) {
  switch (kind) {
    case FaultKind::kTransfer:
      return StartTransfer();
    case FaultKind::kAdd:
      return (prng_.OneIn(2) && StartPromote()) || StartAdd();
    case FaultKind::kRemove:
      return StartRemove(/*leader=*/false);
    case FaultKind::kRemoveLeader:
      return StartRemove(/*leader=*/true);
    case FaultKind::kReplace:
      return StartReplace();
    case FaultKind::kCompact:
      return StartCompact();
    case FaultKind::kAlarm:
      return StartAlarm();
    default:
      return false;
  }
}

void Nemesis::Count(FaultKind kind) {
  ++started_[static_cast<size_t>(kind)];
  simulation_->phases().FaultStarted(kind);
  simulation_->trace().Mix(static_cast<uint64_t>(kind));
  simulation_->Log("fault: " + std::string(ToString(kind)));
}

void Nemesis::Begin(FaultKind kind, std::function<void()> undo) {
  Count(kind);
  Continue(kind, Duration(), std::move(undo));
}

void Nemesis::Continue(FaultKind kind, uint64_t lasts_us, std::function<void()> undo) {
  active_.push_back({++last_id_, kind, std::move(undo)});
  simulation_->timeline().After(lasts_us, [this, id = last_id_] { End(id); });
}

void Nemesis::End(uint64_t id) {
  const auto at = std::find_if(active_.begin(), active_.end(),
                               [id](const Active& active) { return active.id == id; });
  if (at == active_.end()) return;
  const Active ended = std::move(*at);
  active_.erase(at);
  simulation_->Log("ends: " + std::string(ToString(ended.kind)));
  ended.undo();
}

bool Nemesis::IsActive(FaultKind kind) const {
  return std::any_of(active_.begin(), active_.end(),
                     [kind](const Active& active) { return active.kind == kind; });
}

Nemesis::MemberSlot* Nemesis::PickUp() {
  if (prng_.OneIn(3)) {
    MemberSlot* leader = simulation_->Leader();
    if (leader != nullptr && !leader->is_stopping) return leader;
  }
  std::vector<MemberSlot*> up;
  for (MemberSlot& slot : simulation_->slots()) {
    if (slot.member->IsUp() && !slot.is_stopping) up.push_back(&slot);
  }
  return up.empty() ? nullptr : up[prng_.Below(up.size())];
}

void Nemesis::HealAll() {
  is_over_ = true;
  simulation_->shared_archive().CancelDeaths();
  while (!active_.empty()) End(active_.front().id);
  simulation_->cluster().network().ReconnectAll();
  if (simulation_->profile().uses_tcp) ForgetAtTheEnd();
  for (MemberSlot& slot : simulation_->slots()) {
    if (!slot.is_stopping) simulation_->Start(slot);
  }
  simulation_->Log("all faults are healed");
}

}  // namespace keel::nodesim
