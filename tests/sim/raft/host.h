// One simulated member: a driver with a clock and a state machine, which does its work at random
// times.
//
// The driver carries out what the core requests; the host schedules when each piece of this work
// ends. It also decides when to save its state and to compact the log. A host can be crashed,
// paused and restarted, and keeps only the contents of its disk and its saved state. It exists as
// long as the simulation, while its core exists from a start to the next crash. One thread.
#pragma once

#include <deque>
#include <memory>
#include <vector>

#include "tests/sim/raft/network.h"
#include "tests/sim/raft/node_clock.h"
#include "tests/sim/raft/phases.h"
#include "tests/sim/raft/profile.h"
#include "tests/sim/raft/trace.h"
#include "tests/support/raft/driver.h"

namespace keel::sim {

// Receives the results of requests to a host.
class HostListener {
 public:
  virtual ~HostListener() = default;
  // The command was applied at `index`.
  virtual void OnWritten(OpId op, Index index, const KvState::Result& result) = 0;
  // The command was not applied and never will be.
  virtual void OnWriteRefused(OpId op) = 0;
  // The command may or may not be applied.
  virtual void OnWriteUnknown(OpId op) = 0;
  virtual void OnRead(OpId op, Index state_index, const KvState::Cell& cell) = 0;
  virtual void OnReadRefused(OpId op) = 0;
  // A replica applied the entry; `state` is its state afterwards.
  virtual void OnApplied(NodeId replica, const raft::Entry& entry, const KvState& state) = 0;
  virtual void OnChanged(const raft::ConfigChangeResult& result) = 0;
  virtual void OnTransferred(NodeId leader, const raft::TransferResult& result) = 0;
};

// Objects that all hosts of a simulation share. They must outlive the hosts.
struct HostContext {
  const Profile* profile = nullptr;
  EventQueue* queue = nullptr;
  Network* network = nullptr;
  raft::ClusterChecker* checker = nullptr;
  PhaseTracker* phases = nullptr;
  TraceHash* trace = nullptr;
  TraceLog* trace_log = nullptr;  // null: no trace lines are recorded
  HostListener* answers = nullptr;
  Micros now = 0;
};

class Host final : public raft::Driver {
 public:
  struct PendingWrite {
    OpId op = 0;
    Index index;
    Term term;
  };

  // `base` is the initial config at index 0, or empty for a member that joins later.
  Host(HostContext* world, Slot slot, raft::SnapshotMeta base, Prng prng, NodeClock clock);

  [[nodiscard]] Slot slot() const { return slot_; }
  [[nodiscard]] bool IsPaused() const { return is_paused_; }
  // True if the host can answer requests.
  [[nodiscard]] bool IsReachable() const { return IsUp() && !is_paused_; }
  [[nodiscard]] const KvState& state() const { return state_; }
  [[nodiscard]] const NodeClock& clock() const { return clock_; }
  [[nodiscard]] bool IsLeader() const { return IsUp() && core().role() == raft::Role::kLeader; }
  // True if the disk has lost nothing: it is neither damaged nor wiped, and has its state.
  [[nodiscard]] bool IsWhole() const;

  // ---- start, crash and pause ----
  void Start();
  void Crash();
  void Pause() { is_paused_ = true; }
  void Resume();

  // ---- faults of the disk ----
  void SetDiskSlowness(Micros extra) { disk_extra_ = extra; }
  void StallDiskUntil(Micros until) { disk_stalled_until_ = until; }
  // From now on, a write takes longer by this share of the time that has passed. 0 ends it.
  void DegradeDisk(uint64_t percent) { degrading_ = {.since = now(), .percent = percent}; }
  void StallApplyUntil(Micros until) { apply_stalled_until_ = until; }
  // True if neither the disk nor the state machine is slow or stalled.
  [[nodiscard]] bool HasFullSpeed(Micros now) const {
    return disk_extra_ == 0 && degrading_.percent == 0 && disk_stalled_until_ <= now &&
           apply_stalled_until_ <= now;
  }
  // These require that the host is down.
  void DamageLog(Prng& prng, bool is_marked = true);
  void LoseState() { saved_.Lose(); }
  void DamageState() { Feed(raft::StateDamaged{}); }
  void Wipe();

  // ---- requests; they require IsReachable() ----
  void Propose(const std::vector<Command>& commands);
  struct ReadRequested {
    OpId op = 0;
    uint32_t key = 0;
  };
  void Read(const std::vector<ReadRequested>& reads);
  void Change(uint64_t change, std::vector<raft::ConfigOp> ops);
  void Transfer(NodeId target);
  // Copies the state to disk now and then drops the log up to it, except for the last `keeps`
  // entries. This may drop entries that a peer needs after the snapshot that it is receiving, which
  // a good driver avoids (raft/io.h).
  void CompactNow(uint64_t keeps);

  // After `delay`, reports to the core that its urgent connection to `peer` broke.
  void LosePeer(NodeId peer, bool refused, Micros delay) {
    Schedule(EventKind::kPeerLost, delay, peer.value() << 1 | (refused ? 1 : 0));
  }
  void SetPace(uint64_t pace);

  void OnEvent(const Event& event);

 private:
  struct PendingRead {
    OpId op = 0;
    uint32_t key = 0;
    bool is_open = true;
  };
  struct Flush {
    KvImagePtr image;
    bool compacts = false;
    bool spares_streams = true;
    uint64_t keeps = 0;
  };

  // ---- host.cc: start and crash, inputs, outputs ----
  void Feed(raft::Event event) override;
  void StepNow();
  void PassOnResults(const raft::Output& out);
  void WatchPhases();
  void ScheduleWake();
  [[nodiscard]] uint64_t NextBoot() const;
  void Schedule(EventKind kind, Micros delay, uint64_t argument = 0);
  [[nodiscard]] Micros now() const { return world_->now; }

  // ---- host_io.cc: disk, network, snapshots, state machine, replies ----
  void OnWriteWaiting(const raft::Persist& write) override;
  void OnDiskDone();
  void Send(raft::Message message) override;
  void StreamSnapshot(raft::Message message);
  void OnDeliver(uint64_t place);
  void OnSnapshotWanted(const raft::SnapshotWanted& wanted) override;
  void KeepSnapshot(const raft::SnapshotMeta& meta) override;
  void InstallSnapshot(const raft::SnapshotMeta& meta) override;
  void OnEntriesWanted(const raft::EntriesWanted& wanted) override;
  void OnFetched(uint64_t place);
  void BeginFlush(Flush flush);
  void OnFlushDue();
  void OnFlushDone();
  void Compact(const Flush& flush);
  [[nodiscard]] Index LowestStreamed() const;
  void OnApplyWaiting() override;
  void OnApply();
  [[nodiscard]] Index applied() const override { return state_.applied().index; }
  void Apply(const raft::Entry& entry) override;
  void Answer(const raft::ProposalResult& result);
  void AnswerRead(const raft::ReadReady& ready) override;
  void RefuseRead(const raft::ReadRefused& refused);
  void GiveUpEverything();

  HostContext* world_;
  const Slot slot_;
  Prng prng_;
  NodeClock clock_;
  uint64_t starts_ = 0;
  uint32_t epoch_ = 0;
  bool is_paused_ = false;
  std::vector<Event> held_;  // events that arrived during a pause

  bool is_gathering_ = false;
  Micros wake_scheduled_at_ = kNever;
  raft::Role seen_role_ = raft::Role::kFollower;
  bool is_catching_up_ = false;
  Index catches_up_to_;

  Micros disk_extra_ = 0;
  Micros disk_stalled_until_ = 0;
  Micros disk_busy_until_ = 0;
  struct Degrading {
    Micros since = 0;
    uint64_t percent = 0;
  };
  Degrading degrading_;
  Micros apply_stalled_until_ = 0;

  KvState state_;
  SavedState saved_;
  bool is_applying_ = false;
  std::deque<Flush> flushes_;
  std::vector<KvImagePtr> incoming_;   // the last few received snapshots
  std::deque<KvImagePtr> installing_;  // the snapshots in waiting writes
  std::vector<KvImagePtr> outgoing_;   // the last few snapshots made for peers
  std::vector<raft::EntriesWanted> fetches_;

  uint64_t batch_ = 0;
  // batches of commands that the core has not accepted or refused yet
  std::deque<std::vector<OpId>> proposed_;
  std::deque<PendingWrite> pending_writes_;
  std::vector<PendingRead> reads_;  // by sequence number, from 1
};

}  // namespace keel::sim
