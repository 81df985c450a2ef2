// The liveness phase of a run: after all faults are healed, the cluster must return to normal.
//
// It checks, in this order: a write succeeds within 15 s; every member answers a read within 20 s;
// no member is damaged or waits for promotion, and the config is not joint; all replicas are equal;
// the leader keeps its role for some election timeouts although removed members still run; every
// member answers reads of all keys; and the history is linearizable. It reports failures to the
// checker. One thread.
#pragma once

#include <map>

#include "tests/sim/raft/nemesis.h"
#include "tests/sim/raft/world.h"

namespace keel::sim {

class LivenessPhase {
 public:
  LivenessPhase(World* world, Nemesis* nemesis) : world_(world), nemesis_(nemesis) {}

  // Runs all checks. Requires that the nemesis has healed everything. Returns false if one fails.
  bool Run();

  // The time from healing until a leader had committed, in election timeouts.
  [[nodiscard]] double leader_after_timeouts() const { return leader_after_timeouts_; }

 private:
  [[nodiscard]] Micros Timeouts(uint64_t count) const;
  // Runs the simulation until `holds` is true. If it is still false at `deadline`, reports a
  // violation of `rule` and returns false.
  template <class Holds, class Why>
  bool AwaitUntil(Micros deadline, std::string_view rule, const Holds& holds, const Why& why);
  // The same, for at most `timeouts` election timeouts from now.
  template <class Holds, class Why>
  bool Await(uint64_t timeouts, std::string_view rule, const Holds& holds, const Why& why);
  [[nodiscard]] std::string ProbeMembers();
  [[nodiscard]] Host* WorkingLeader() const;
  [[nodiscard]] std::string WhyNotSettled() const;
  [[nodiscard]] std::string WhyNotEqual() const;
  bool StaysQuiet();
  bool AllMembersCanRead();
  bool JudgeHistory();

  World* world_;
  Nemesis* nemesis_;
  Micros healed_at_ = 0;
  double leader_after_timeouts_ = 0;
  std::map<NodeId, OpId> probes_;  // the last read that each member got
};

}  // namespace keel::sim
