// Starts and ends faults in a cluster of whole nodes, several at once.
//
// It works like tests/sim/raft/nemesis.h. Half of its actions follow the seed's aims, each a fault
// during a certain phase, which it causes if necessary; the other half are random. It never breaks
// more than the cluster must tolerate: only a minority of the voters may lose synced data, and no
// voter leaves while another one is being repaired. It acts between the world's tasks. One thread.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "tests/sim/node/chart.h"
#include "tests/sim/node/simulation.h"
#include "tests/sim/raft/lane_plan.h"

namespace keel::nodesim {

class Nemesis final : public SimulationListener {
 public:
  Nemesis(Simulation* stage, uint64_t seed);

  void Start();
  // Ends all faults at once and starts no more.
  void HealAll();
  // In half of the seeds, raises the CORRUPT alarm for this long, and runs the simulation until
  // then. Among other faults, the next election would hide what an alarm does to leases.
  void MaybeHoldAlarm(uint64_t lasts_us);

  [[nodiscard]] const std::array<uint64_t, sim::kFaultKinds>& started() const { return started_; }

  // ---- SimulationListener ----
  void OnPhaseBegun(sim::Phase phase) override;
  void OnOutput(const raft::Output& out) override;

 private:
  using FaultKind = sim::FaultKind;
  using MemberSlot = Simulation::MemberSlot;
  struct Active {
    uint64_t id = 0;
    FaultKind kind = FaultKind::kLoss;
    std::function<void()> undo;
  };

  // ---- nemesis.cc ----
  void Act();
  bool Try(FaultKind kind);
  bool TryDisk(FaultKind kind);
  bool TryOperator(FaultKind kind);
  void Begin(FaultKind kind, std::function<void()> undo);
  // Adds a fault that was already counted.
  void Continue(FaultKind kind, uint64_t lasts_us, std::function<void()> undo);
  void End(uint64_t id);
  void Count(FaultKind kind);
  void FollowAim();
  void Strike();
  void NextAim();
  void Provoke(const sim::Cell& aim);
  void LeaveOneBehind();
  [[nodiscard]] uint64_t Duration();
  [[nodiscard]] MemberSlot* PickUp();
  [[nodiscard]] bool IsActive(FaultKind kind) const;

  // ---- nemesis_network.cc ----
  bool StartLinkFault(FaultKind kind);
  void CutBetween(FaultKind kind, std::span<const NodeId> one, std::span<const NodeId> other);
  bool StartSplit(FaultKind kind);
  bool StartBridge();
  bool StartDeadBulk();
  bool StartHeldLane();
  bool StartLeadsAgain();
  void FollowPlan(std::vector<sim::LaneStep> steps);
  bool StartReset();
  [[nodiscard]] std::vector<NodeId> Shuffled();

  // ---- nemesis_tcp.cc ----
  void StartTcpFault();
  void MoveMachinesWithoutPower();
  void ForgetAtTheEnd();

  // ---- nemesis_members.cc ----
  bool StartCrash(FaultKind kind);
  bool StartStop();
  bool StartOutage();
  bool StartSlowDisk();
  bool StartStalledDisk();
  bool StartDegradingDisk();
  void DegradeDisk(MemberSlot* slot, uint64_t fault, uint64_t task_us);
  bool StartStalledApply();
  bool StartFullDisk();
  bool StartBrokenSync();
  bool StartDamage();
  bool StartLyingDisk();
  bool StartLostState();
  bool StartSkew();
  void StartWrongClock();
  bool StartPause();
  // Returns the function that ends the pause.
  [[nodiscard]] std::function<void()> Pause(MemberSlot* slot);
  void FlipBits(MemberSlot& slot);
  [[nodiscard]] bool MayLoseDisk(const MemberSlot& slot);
  [[nodiscard]] bool AllVotersHoldAllOf(NodeId id);

  // ---- nemesis_archive.cc ----
  bool StartArchiveFault(FaultKind kind);
  bool StartArchiveDeath();
  void ProvokeGap();
  void LoseArchivePower();

  // ---- nemesis_operator.cc ----
  bool StartTransfer();
  bool StartAdd();
  bool StartPromote();
  bool StartRemove(bool leader);
  bool StartReplace();
  bool StartCompact();
  bool StartAlarm();
  void LowerAlarm(const std::shared_ptr<bool>& is_lowered);
  bool ProposeChange(FaultKind kind, std::vector<raft::ConfigOp> ops);
  [[nodiscard]] MemberSlot* FindUnusedMember();
  [[nodiscard]] bool MayLoseVoter(const raft::Config& config);
  [[nodiscard]] bool AllMembersHaveTheirData();
  [[nodiscard]] NodeId PickMember(const raft::Config& config, bool voters, NodeId besides);

  Simulation* const simulation_;
  Prng prng_;
  const std::vector<sim::Cell> aims_;
  size_t aim_ = 0;
  uint64_t aim_since_us_ = 0;
  bool strikes_ = false;
  bool is_over_ = false;
  std::vector<Active> active_;
  uint64_t last_id_ = 0;
  // A requested config change to which the leader has not replied yet.
  std::optional<FaultKind> requested_change_;
  std::vector<NodeId> spares_;
  struct OldCopy {
    MemberSlot* slot = nullptr;
    uint64_t starts = 0;
    raft::Vote vote;
    raft::Position base;
    simfs::Image disk;
  };
  std::optional<OldCopy> old_copy_;
  // From this time on, no member uses a reading of a wall clock that was wrong by days.
  uint64_t clocks_right_from_us_ = 0;
  std::array<uint64_t, sim::kFaultKinds> started_{};
};

}  // namespace keel::nodesim
