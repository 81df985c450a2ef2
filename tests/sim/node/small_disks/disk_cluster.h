// The members of a seed with small disks, and the rules that must hold at every moment.
//
// These are Raft's invariants, and four more: no member fails, no disk becomes completely full, the
// voters never lose their newest store, and the history is not compacted before a voter's disk has
// been low. One thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/node/checker_feed.h"
#include "tests/sim/node/request_tracker.h"
#include "tests/sim/node/small_disks/disk_member.h"
#include "tests/sim/node/small_disks/disk_profile.h"
#include "tests/sim/node/timeline.h"

namespace keel::nodesim {

class DiskCluster final : private sim::PhaseListener {
 public:
  // `trace_log` may be null. It gets the faults and the disks, but not the steps of the cores.
  DiskCluster(const DiskProfile& profile, sim::TraceLog* trace_log);

  // Starts all members, and adds the learner. Returns false if a check failed.
  [[nodiscard]] bool Found();
  // Start ignores a member that is running, and Kill ignores one that is not.
  void Start(DiskMember* member);
  void Kill(DiskMember* member);

  // Returns false if a check failed.
  bool RunFor(uint64_t duration_us);
  // Runs until `why_not` returns "". If that has not happened by `deadline_us`, `rule` is broken.
  // Returns false if a check failed.
  [[nodiscard]] bool Await(std::string_view rule, uint64_t deadline_us,
                           const std::function<std::string()>& why_not);
  void Log(const std::string& line);
  void LogMembers();

  // Returns the running leader of the newest term, or null.
  [[nodiscard]] DiskMember* Leader();
  [[nodiscard]] const std::vector<std::unique_ptr<DiskMember>>& members() { return members_; }
  [[nodiscard]] const DiskProfile& profile() const { return profile_; }
  [[nodiscard]] node_test::Network& network() { return cluster_.network(); }
  [[nodiscard]] Timeline& timeline() { return timeline_; }
  [[nodiscard]] raft::ClusterChecker& checker() { return checker_; }
  [[nodiscard]] RequestTracker& tracker() { return tracker_; }
  [[nodiscard]] uint64_t trace_hash() const { return trace_.value(); }
  [[nodiscard]] uint64_t now_us() { return cluster_.world().now_us(); }

 private:
  void OnPhaseBegun(sim::Phase /*phase*/) override {}
  [[nodiscard]] node_test::SimCluster::Options ClusterOptions();
  [[nodiscard]] DiskMember& MemberOf(const node_test::SimMember* process);
  void End(DiskMember* member, const simfs::Loss& loss);
  void Watch();
  void CheckMember(DiskMember* member);

  const DiskProfile profile_;
  sim::TraceLog* const trace_log_;
  node_test::SimCluster cluster_;
  Timeline timeline_{&cluster_.world()};
  raft::ClusterChecker checker_;
  sim::PhaseTracker phases_{this};
  sim::TraceHash trace_;
  CheckerFeed checker_feed_;
  RequestTracker tracker_;
  std::vector<std::unique_ptr<DiskMember>> members_;
  uint64_t logged_us_ = 0;
};

}  // namespace keel::nodesim
