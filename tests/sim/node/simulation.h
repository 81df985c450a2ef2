// The cluster of one seed, with its clients and checks.
//
// The simulation starts and ends processes and notifies all parts that need to know. Nemesis
// decides which faults happen and when; the checker decides what is an error. If a member fails, or
// if the cluster removes it, the simulation reacts as an operator would. One thread; simulations
// share nothing.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "tests/sim/node/archive_judge.h"
#include "tests/sim/node/bank.h"
#include "tests/sim/node/checker_feed.h"
#include "tests/sim/node/clients.h"
#include "tests/sim/node/leases.h"
#include "tests/sim/node/orders.h"
#include "tests/sim/node/profile.h"
#include "tests/sim/node/request_tracker.h"
#include "tests/sim/node/sessions.h"
#include "tests/sim/node/settings_model.h"
#include "tests/sim/node/shared_archive.h"
#include "tests/sim/node/shipping.h"
#include "tests/sim/node/steady_lease.h"
#include "tests/sim/node/timeline.h"
#include "tests/sim/node/upgrades.h"
#include "tests/sim/node/watch_clients.h"

namespace keel::nodesim {

using node_test::SimMember;

class SimulationListener : public sim::PhaseListener {
 public:
  virtual void OnOutput(const raft::Output& out) = 0;
};

class Simulation final : private sim::PhaseListener {
 public:
  // `trace_log` may be null; it must outlive the simulation.
  Simulation(const NodeProfile& profile, sim::TraceLog* trace_log);

  void SetListener(SimulationListener* listener) { listener_ = listener; }
  void StartClients();
  // Returns false if a check failed.
  bool RunFor(uint64_t duration_us);
  // Runs until `holds` returns true, at most for `timeout_us`. Returns false on a timeout or if a
  // check failed.
  bool RunUntil(const std::function<bool()>& holds, uint64_t timeout_us);

  // ---- members ----
  struct MemberSlot {
    SimMember* member = nullptr;
    bool is_retired = false;               // the member was removed permanently
    bool is_starting = false;              // down, with a start planned
    bool is_stopping = false;              // target to stop
    bool may_fail = false;                 // its disk was made to fail, so the member may stop
    bool has_lost_data = false;            // its disk lost data, or is about to
    bool may_have_damaged_values = false;  // its disk has ever lost data
    // The start at which the data was lost. A later start must repair it.
    uint64_t lost_data_at_start = 0;
    uint64_t restart_us = 0;  // when to restart after a failure; 0 means not planned
    Revision shown;           // the newest revision that clients could see at this member
  };
  [[nodiscard]] std::vector<MemberSlot>& slots() { return slots_; }
  [[nodiscard]] MemberSlot& SlotOf(NodeId id);
  MemberSlot& AddJoiner();
  // Marks a member whose disk loses data once it is down, and which must be repaired afterwards.
  void MarkDataLoss(MemberSlot& slot) {
    slot.has_lost_data = slot.may_have_damaged_values = true;
    slot.lost_data_at_start = slot.member->starts();
  }
  void Kill(MemberSlot& slot, const simfs::Loss& loss);
  // Asks the member to stop, and calls `stopped` when its process has ended.
  void Stop(MemberSlot& slot, std::function<void()> stopped);
  // Starts the member now, or later if its disk is full.
  void Start(MemberSlot& slot);
  void StartLater(MemberSlot& slot, uint64_t delay_us);
  // Stops for good all members that the cluster has removed, including those that have not learned
  // of it.
  void RetireRemoved();
  // Returns the running leader of the newest term, or null.
  [[nodiscard]] MemberSlot* Leader();
  // Returns a leader that has committed in its term, or null.
  [[nodiscard]] MemberSlot* WorkingLeader();

  [[nodiscard]] const NodeProfile& profile() const { return profile_; }
  [[nodiscard]] node_test::SimCluster& cluster() { return cluster_; }
  [[nodiscard]] Timeline& timeline() { return timeline_; }
  [[nodiscard]] raft::ClusterChecker& checker() { return checker_; }
  [[nodiscard]] sim::PhaseTracker& phases() { return phases_; }
  [[nodiscard]] sim::TraceHash& trace() { return trace_; }
  [[nodiscard]] CheckerFeed& checker_feed() { return checker_feed_; }
  [[nodiscard]] RevisionHistory& revision_history() { return revision_history_; }
  [[nodiscard]] RequestTracker& tracker() { return tracker_; }
  [[nodiscard]] Leases& leases() { return leases_; }
  [[nodiscard]] const Orders& orders() const { return orders_; }
  [[nodiscard]] const Shipping& shipping() const { return shipping_; }
  [[nodiscard]] Sessions& sessions() { return sessions_; }
  [[nodiscard]] WatchClients& watch_clients() { return watch_clients_; }
  [[nodiscard]] SharedArchive& shared_archive() { return shared_archive_; }
  [[nodiscard]] ArchiveJudge& archive_judge() { return archive_judge_; }
  [[nodiscard]] uint64_t now_us() { return cluster_.world().now_us(); }
  void Log(const std::string& line);

 private:
  void OnPhaseBegun(sim::Phase phase) override;
  void OnEnded(MemberSlot& slot);
  void AwaitStop(MemberSlot& slot, std::function<void()> stopped, uint64_t deadline_us);
  void ManageMembers();
  void ManageMember(MemberSlot& slot);
  void JudgeShownState(MemberSlot& slot);
  void JudgeArchive();
  void JudgeLogTime(std::span<const raft::Entry> committed);
  [[nodiscard]] node_test::SimCluster::Options ClusterOptions();

  const NodeProfile profile_;
  sim::TraceLog* const trace_log_;
  SimulationListener* listener_ = nullptr;
  node_test::SimCluster cluster_;
  Timeline timeline_;
  raft::ClusterChecker checker_;
  sim::PhaseTracker phases_;
  sim::TraceHash trace_;
  CheckerFeed checker_feed_;
  RevisionHistory revision_history_;
  SettingsModel settings_;
  RequestTracker tracker_;
  Clients clients_;
  Bank bank_;
  Orders orders_;
  Sessions sessions_;
  Shipping shipping_{&tracker_};
  Leases leases_;
  SteadyLease steady_lease_{&tracker_};
  WatchClients watch_clients_;
  Upgrades upgrades_{&tracker_, profile_.seed};
  ArchiveJudge archive_judge_;
  // This must be destroyed before the members, because its archivers use them.
  SharedArchive shared_archive_;
  std::vector<MemberSlot> slots_;
  Index timed_;  // index of the last entry whose time stamp log_time_ms_ holds
  uint64_t log_time_ms_ = 0;
};

}  // namespace keel::nodesim
