// The nemesis starts faults, several at once, and ends them again.
//
// Two of three faults follow the aims of the seed: the nemesis starts them during a certain phase,
// and brings about this phase if needed. The others are random. The nemesis stays within the limits
// that a cluster can survive: only a minority of the voters loses data, and no voter is removed
// while another has lost data. It also acts as the operator who replaces members with empty disks.
// One thread.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <vector>

#include "base/prng.h"
#include "tests/sim/raft/cells.h"
#include "tests/sim/raft/lane_plan.h"
#include "tests/sim/raft/world.h"

namespace keel::sim {

class Nemesis {
 public:
  Nemesis(World* world, Prng prng, std::vector<Cell> aims);

  // Starts at most one fault. Returns the time until the next call.
  Micros Act();
  void Strike();
  void OnFaultEnds(uint64_t id);
  void OnPhaseBegun(Phase phase);
  void OnChanged(const raft::ConfigChangeResult& result);
  void OnTransferred(const raft::TransferResult& result);

  // Ends all faults. After this call the nemesis only replaces wiped members.
  void HealAll();
  // Asks the leader to replace one member whose disk was wiped. Returns false if the config has no
  // such member.
  bool ReplaceWiped();

  [[nodiscard]] const std::array<uint64_t, kFaultKinds>& started() const { return started_; }
  // Changes whenever a fault starts or ends.
  [[nodiscard]] uint64_t change_count() const { return change_count_; }

 private:
  struct Active {
    uint64_t id = 0;
    FaultKind kind = FaultKind::kLoss;
    std::function<void()> undo;
  };

  // ---- nemesis.cc ----
  bool Start(FaultKind kind);
  bool StartOperation(FaultKind kind);
  void Begin(FaultKind kind, Micros lasts, std::function<void()> undo);
  // Like Begin, for a further part of a fault that was already counted.
  void Continue(FaultKind kind, Micros lasts, std::function<void()> undo);
  void Count(FaultKind kind);
  void FollowAim();
  void Provoke(Phase phase);
  void NextAim();
  [[nodiscard]] Micros Duration();
  [[nodiscard]] FaultKind PickLasting();

  // ---- nemesis_network.cc ----
  bool StartLinkFault(LinkFaultKind kind, FaultKind fault);
  bool StartCut();
  bool StartOneWay();
  bool StartBridge();
  bool StartDeadBulk();
  bool StartReset();
  bool StartHeldLane();
  bool StartLeadsAgain();
  void FollowPlan(std::vector<LaneStep> steps);
  void CutBetween(SlotSet a, SlotSet b, std::vector<std::pair<Slot, Slot>>* cuts);
  void BeginCuts(FaultKind kind, std::vector<std::pair<Slot, Slot>> cuts);

  // ---- nemesis_hosts.cc ----
  bool StartCrash();
  bool StartKill();
  bool StartSlowDisk();
  bool StartStalledDisk();
  bool StartDegradingDisk();
  bool StartStalledApply();
  bool StartDamage();
  bool StartLyingDisk();
  bool StartLostState();
  bool StartWipe();
  bool StartSkew();
  bool StartPause();
  bool StartCompact();
  void TakeDown(Host& host, FaultKind kind, Micros lasts);
  void CrashAgain(NodeId id, uint64_t times);
  [[nodiscard]] Host* PickUp();
  [[nodiscard]] Host* PickVoter();
  [[nodiscard]] bool MayLoseDisk(const Host& host);
  [[nodiscard]] bool IsSettled();
  [[nodiscard]] size_t UnwholeVoters(const raft::Config& config);

  // ---- nemesis_members.cc ----
  bool StartTransfer();
  bool StartAdd();
  bool StartPromote();
  bool StartRemove(bool leader);
  bool StartReplace();
  bool StartPriority();
  bool ProposeChange(FaultKind kind, std::vector<raft::ConfigOp> ops);
  [[nodiscard]] Host* Spare();
  [[nodiscard]] bool MayLoseVoter(const raft::Config& config);
  [[nodiscard]] NodeId PickMember(const raft::Config& config, bool voters, NodeId besides);

  World* world_;
  Prng prng_;
  std::vector<Cell> aims_;
  size_t aim_ = 0;
  Micros aim_since_ = 0;
  std::map<NodeId, Micros> was_no_voter_at_;  // the last time, as far as Act has seen it
  bool strikes_ = false;  // the phase of the aim has begun, and a kStrike event is scheduled
  bool is_over_ = false;
  std::vector<Active> active_;
  uint64_t last_id_ = 0;
  // the requested member changes; change number n is at position n - 1
  std::vector<FaultKind> changes_;
  bool accepted_ = false;  // whether the leader accepted the last request
  std::vector<Slot> spares_;
  std::array<uint64_t, kFaultKinds> started_{};
  uint64_t change_count_ = 0;
};

}  // namespace keel::sim
