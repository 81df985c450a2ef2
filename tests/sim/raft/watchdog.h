// The watchdog checks progress during faults: while some majority is healthy, clients must get
// replies.
//
// A healthy majority is a set of voters that form a majority in every config in
// their logs. All of them must be up, have all their data and working disks, and be connected in
// both directions without link faults. Such a set must elect a leader and commit within twenty
// election timeouts, whatever the other members do. The time does not count while the leader has a
// lossy or slow link. A leader whose disk is far slower than those of such a set must hand over.
// One thread.
#pragma once

#include "tests/sim/raft/world.h"

namespace keel::sim {

class Watchdog {
 public:
  static constexpr uint64_t kProgressTimeouts = 20;

  explicit Watchdog(World* world) : world_(world) {}

  // Must be called several times per election timeout.
  void Poll();

 private:
  [[nodiscard]] bool IsWell(const Host& host) const;
  [[nodiscard]] bool IsConnected(SlotSet set) const;
  [[nodiscard]] bool IsMajority(SlotSet set) const;
  [[nodiscard]] bool StillHolds() const;
  [[nodiscard]] SlotSet FindWellMajority() const;
  [[nodiscard]] bool IsFarBehind(const Host& leader) const;
  void CheckSlowLeader(const Host* leader);

  World* world_;
  SlotSet well_ = 0;
  Micros since_ = 0;
  Micros leader_was_fit_at_ = 0;
};

}  // namespace keel::sim
