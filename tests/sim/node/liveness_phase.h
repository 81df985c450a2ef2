// The liveness phase: all faults are healed, and then the cluster must recover completely.
//
// The checks run in this order. A write must succeed within 15 s, and every member must answer a
// linearizable read within 20 s; time in which a member that is waited for gets a snapshot does not
// count. No member may be damaged, the config must not be joint, and all due promotions must have
// happened. Every lease must expire, every request must have an outcome, and every watch must be
// complete. All replicas must be equal, and every member must serve reads. The history is checked
// last. Failures are reported to the checker. One thread.
#pragma once

#include <map>
#include <string>

#include "tests/sim/node/nemesis.h"

namespace keel::nodesim {

class LivenessPhase {
 public:
  LivenessPhase(Simulation* stage, Nemesis* nemesis) : simulation_(stage), nemesis_(nemesis) {}

  // Returns false if a check failed.
  bool Run();

  // Time from healing to the first commit of a leader, in election timeouts.
  [[nodiscard]] double leader_after_timeouts() const { return leader_after_timeouts_; }

 private:
  using MemberSlot = Simulation::MemberSlot;
  [[nodiscard]] uint64_t TimeoutsUs(uint64_t count) const;
  // Runs until `why_not` returns an empty string, and reports `rule` after `timeout_us`. Time in
  // which `is_exempt` returns true does not count, up to a fixed limit.
  bool Await(uint64_t timeout_us, std::string_view rule,
             const std::function<std::string()>& why_not,
             const std::function<bool()>& is_exempt = nullptr);
  // The same, but `limit_us` counts from the end of the faults.
  bool AwaitSinceHealing(uint64_t limit_us, std::string_view rule,
                         const std::function<std::string()>& why_not,
                         const std::function<bool()>& is_exempt);
  bool ServesAgain();
  [[nodiscard]] std::string ProbeMembers();
  [[nodiscard]] bool SendsSnapshot(bool to_voter);
  [[nodiscard]] std::string WhyNotSettled();
  [[nodiscard]] std::string WhyNotEqual();
  bool AllMembersCanRead();
  bool StatesAreEqual();
  bool ArchiveKeepsUp();
  bool ArchiveIsWhole();
  bool Judge();

  Simulation* const simulation_;
  Nemesis* const nemesis_;
  double leader_after_timeouts_ = 0;
  uint64_t healed_us_ = 0;
  uint64_t exempt_us_ = 0;
  enum class Probe : uint8_t { kDue, kSent, kAnswered };
  std::map<NodeId, Probe> probes_;
};

}  // namespace keel::nodesim
