#include "tests/sim/raft/host.h"

#include <algorithm>
#include <utility>

namespace keel::sim {

namespace {

// The wall clock at the start of the simulation. It is far from zero, as on a real machine.
constexpr Micros kWallStart = 1'000'000 * kSecond;

}  // namespace

Host::Host(HostContext* world, Slot slot, raft::SnapshotMeta base, Prng prng, NodeClock clock)
    : Driver(NodeId(uint64_t{slot} + 1), raft::Disk({}, std::move(base), {}), world->checker),
      world_(world),
      slot_(slot),
      prng_(prng),
      clock_(clock) {}

bool Host::IsWhole() const {
  if (IsUp() && !core().IsStateIntact()) return false;
  const bool is_state_lost = saved_.image()->meta.last.index < disk().base().last.index;
  return !disk().is_damaged() && !disk().is_wiped() && !disk().HasLied() && !is_state_lost;
}

void Host::Schedule(EventKind kind, Micros delay, uint64_t argument) {
  world_->queue->Push(
      {.at = now() + delay, .argument = argument, .epoch = epoch_, .slot = slot_, .kind = kind});
}

// As raft/types.h requires, the boot number is greater than the one on disk. It also comes from the
// wall clock, so that it is greater than any number that a lost directory held.
uint64_t Host::NextBoot() const {
  return std::max(disk().boot().value() + 1, (kWallStart + now()) / kMillisecond);
}

void Host::Start() {
  ++starts_;
  ++epoch_;
  raft::Options options = world_->profile->options;
  options.id = id();
  options.boot = raft::BootId(NextBoot());
  options.seed = prng_.Next();
  StartCore(options, saved_.image()->meta, world_->trace_log);
  state_ = saved_.image()->state;
  seen_role_ = raft::Role::kFollower;
  catches_up_to_ = checker().committed();
  if (starts_ > 1) world_->phases->Begin(Phase::kRestart, slot_);
  is_catching_up_ = true;
  Schedule(EventKind::kFlush, world_->profile->flush_every.Pick(prng_));
  Feed(raft::Tick{});
}

void Host::Crash() {
  GiveUpEverything();
  StopCore(&prng_);
  ++epoch_;
  is_paused_ = false;
  for (const Event& event : held_) {
    if (event.kind == EventKind::kDeliver) (void)world_->network->Take(event.argument);
  }
  held_.clear();
  is_gathering_ = false;
  wake_scheduled_at_ = kNever;
  disk_busy_until_ = 0;
  is_applying_ = false;
  flushes_.clear();
  incoming_.clear();
  installing_.clear();
  outgoing_.clear();
  fetches_.clear();
  world_->phases->EndAllOf(slot_);
}

void Host::Resume() {
  if (!is_paused_) return;
  is_paused_ = false;
  // The core gets everything that arrived during the pause in one step.
  is_gathering_ = true;
  const std::vector<Event> held = std::exchange(held_, {});
  for (const Event& event : held) OnEvent(event);
  Feed(raft::Tick{});
  StepNow();
}

void Host::SetPace(uint64_t pace) {
  clock_.SetPace(pace, now());
  if (IsUp() && !is_paused_) ScheduleWake();
}

void Host::DamageLog(Prng& prng, bool is_marked) {
  const Index base = disk().base().last.index;
  if (disk().last() <= base) return;
  LoseEntriesFrom(base + prng.Between(1, disk().last() - base), is_marked);
}

void Host::Wipe() {
  WipeDisk();
  saved_.Lose();
}

void Host::Feed(raft::Event event) {
  AddInput(clock_.Now(now()), std::move(event));
  if (is_gathering_) return;
  if (prng_.Chance(world_->profile->batch_per_mille, 1000)) {
    is_gathering_ = true;
    Schedule(EventKind::kBatch, prng_.Below(3 * kMillisecond));
    return;
  }
  StepNow();
}

void Host::StepNow() {
  is_gathering_ = false;
  if (!HasInputs()) return;
  const raft::Output& out = StepCore();
  TraceHash& trace = *world_->trace;
  trace.Mix(core().term().value() << 8 | static_cast<uint64_t>(core().role()));
  trace.Mix(core().commit().value() << 32 | core().log().last().index.value());
  trace.Mix(out.send_now.size() << 32 | out.send_after_persist.size() << 16 |
            out.persist.entries.size());
  HandleOutput();
  PassOnResults(out);
  WatchPhases();
  ScheduleWake();
}

void Host::PassOnResults(const raft::Output& out) {
  for (const raft::ReadRefused& refused : out.reads_refused) RefuseRead(refused);
  for (const raft::ProposalResult& result : out.proposals) Answer(result);
  for (const raft::ConfigChangeResult& result : out.config_changes) {
    world_->answers->OnChanged(result);
  }
  for (const raft::TransferResult& result : out.transfers) {
    world_->answers->OnTransferred(id(), result);
    const bool started = result.outcome == raft::TransferOutcome::kStarted;
    if (started) world_->phases->Begin(Phase::kTransfer, slot_);
    if (result.outcome == raft::TransferOutcome::kTimedOut) {
      world_->phases->End(Phase::kTransfer, slot_);
    }
  }
}

void Host::WatchPhases() {
  PhaseTracker& phases = *world_->phases;
  const raft::Role role = core().role();
  if (role != seen_role_) {
    const bool stands = role == raft::Role::kPreCandidate || role == raft::Role::kCandidate;
    stands ? phases.Begin(Phase::kElection, slot_) : phases.End(Phase::kElection, slot_);
    if (role != raft::Role::kLeader) phases.End(Phase::kTransfer, slot_);
    seen_role_ = role;
  }
  const bool is_joint = role == raft::Role::kLeader && core().config().IsJoint();
  is_joint ? phases.Begin(Phase::kJoint, slot_) : phases.End(Phase::kJoint, slot_);
  if (is_catching_up_ && core().commit() >= catches_up_to_) {
    is_catching_up_ = false;
    phases.End(Phase::kRestart, slot_);
  }
}

void Host::ScheduleWake() {
  const Micros at = clock_.When(wake_at(), now());
  if (at >= wake_scheduled_at_) return;  // OnEvent(kWake) checks the timer again at that time
  wake_scheduled_at_ = at;
  Schedule(EventKind::kWake, at - now(), at);
}

void Host::OnEvent(const Event& event) {
  const bool is_stale = event.epoch != 0 && event.epoch != epoch_;
  if (is_stale || !IsUp()) {
    if (event.kind == EventKind::kDeliver) (void)world_->network->Take(event.argument);
    return;
  }
  if (is_paused_) return held_.push_back(event);
  switch (event.kind) {
    case EventKind::kDeliver:
      return OnDeliver(event.argument);
    case EventKind::kWake:
      if (event.argument != wake_scheduled_at_) return;
      wake_scheduled_at_ = kNever;
      // The core may have moved its timer to a later time since.
      if (clock_.When(wake_at(), now()) > now()) return ScheduleWake();
      return Feed(raft::Tick{});
    case EventKind::kBatch:
      return StepNow();
    case EventKind::kDiskDone:
      return OnDiskDone();
    case EventKind::kApply:
      return OnApply();
    case EventKind::kFlush:
      return OnFlushDue();
    case EventKind::kFlushDone:
      return OnFlushDone();
    case EventKind::kFetched:
      return OnFetched(event.argument);
    case EventKind::kSnapshotMade:
      return MakeSnapshot(NodeId(event.argument));
    case EventKind::kSnapshotBroke:
      world_->phases->End(Phase::kSnapshotSent, (uint64_t{slot_} << 16) | event.argument);
      return Feed(raft::SnapshotFailed{NodeId(event.argument)});
    case EventKind::kPeerLost:
      return Feed(raft::PeerLost{NodeId(event.argument >> 1), (event.argument & 1) != 0});
    default:
      return;
  }
}

}  // namespace keel::sim
