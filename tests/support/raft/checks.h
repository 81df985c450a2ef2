// Checks what must hold for a whole test cluster after every step.
//
// There are three kinds of checks: each core must agree with its own disk, every entry that a
// leader counts for a peer must be on that peer's disk, and a committed entry must never change or
// disappear. The checks read the disks and states of the test cluster directly. The rules of
// tests/support/raft/invariants.h also run here, with their own records, so that each set of checks
// can reveal mistakes in the other. The checks do not depend on how a test drives the cluster. One
// thread.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "tests/support/raft/invariants.h"
#include "tests/support/raft/node.h"

namespace keel::raft {

class Checks {
 public:
  // Called after the core of `node` took a step.
  void AfterStep(const Node& node, const std::map<NodeId, Node>& all);
  // Checks the log on this disk; called after each completed write and before a restart.
  void OfDisk(const Node& node);
  // Called before `node` applies `entry`.
  void BeforeApply(const Node& node, const Entry& entry);
  // Checks that the core describes a snapshot by the position and config that the state machine has
  // applied.
  void OfSnapshot(const Node& node, const SnapshotMeta& meta);
  // Called before a snapshot replaces the state of `node`.
  void BeforeInstall(const Node& node, const SnapshotMeta& meta);
  void OfRead(NodeId requested_at, Index must_see, Index answered);
  // Called when a member starts; forgets the commit index that its earlier start had reached.
  void AfterStart(const Node& node);

  // The rules of tests/support/raft/invariants.h; the cluster reports each event to them.
  [[nodiscard]] ClusterChecker& rules() { return rules_; }
  // Copies the violations that the rules have found since the last call.
  void CollectFindings();

  void Report(std::string violation);
  [[nodiscard]] const std::vector<std::string>& violations() const { return violations_; }
  // The newest position that any leader has committed.
  [[nodiscard]] Position committed() const { return committed_; }
  // The newest index that any member has applied.
  [[nodiscard]] Index applied() const { return applied_; }

 private:
  void CheckLeadership(const Node& node, const std::map<NodeId, Node>& all);
  void CheckCommit(const Node& node, const std::map<NodeId, Node>& all);
  void CheckPeers(const Node& leader, const std::map<NodeId, Node>& all);
  void CheckDurability(const Node& node);

  ClusterChecker rules_;
  size_t findings_taken_ = 0;
  std::map<Term, NodeId> leaders_;
  std::map<Index, Entry> applied_entries_;
  std::map<NodeId, Index> commits_;  // since each member's last start
  Position committed_;
  Index applied_;
  std::vector<std::string> violations_;
};

}  // namespace keel::raft
