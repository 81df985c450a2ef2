// The faults of a seed with small disks: members that are down or cut off for long, crashes, new
// leaders, slow links, files of other programs, and bursts of live data.
//
// The other files never fill a disk completely. Those that stay after the faults leave room for the
// live data. One thread.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <set>

#include "tests/sim/node/small_disks/disk_clients.h"

namespace keel::nodesim {

class DiskNemesis {
 public:
  DiskNemesis(DiskCluster* cluster, DiskClients* clients)
      : cluster_(cluster), clients_(clients), prng_(cluster->profile().seed ^ 0x6661756c74u) {}

  void Start() { Next(); }
  void HealAll();
  [[nodiscard]] const std::array<uint64_t, sim::kFaultKinds>& started() const { return started_; }

 private:
  // The action does not run once the faults have ended.
  void Later(uint64_t delay_us, std::function<void()> action);
  void Count(sim::FaultKind kind) { ++started_[static_cast<size_t>(kind)]; }
  void Next();
  void TakeAway(DiskMember* member);
  void SetCut(DiskMember* member, bool is_cut);
  void Crash(DiskMember* member, uint64_t down_us);
  void CrashInReplacement(DiskMember* member);
  void ChangeLeader(DiskMember* target);
  void ChangeDelay();
  [[nodiscard]] uint64_t OtherBytesMax(const DiskMember& member) const;
  void ChangeOtherFiles(DiskMember* member);
  void GrowOtherFiles(DiskMember* member);
  void Burst();

  DiskCluster* const cluster_;
  DiskClients* const clients_;
  Prng prng_;
  bool is_healed_ = false;
  std::set<NodeId> away_;
  std::map<NodeId, uint64_t> other_bytes_wanted_;  // for the disks on which other files grow
  std::array<uint64_t, sim::kFaultKinds> started_{};
};

}  // namespace keel::nodesim
