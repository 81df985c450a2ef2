// One member of a test cluster: a driver whose work the cluster or the test does step by step.
//
// Only the disk, `state` and the flags survive a crash. One thread.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "tests/support/raft/driver.h"

namespace keel::raft {

class Cluster;

// The state machine: the list of applied commands, and the config in force.
struct State {
  SnapshotMeta covers;
  std::vector<std::pair<Index, std::string>> commands;

  [[nodiscard]] Index applied() const { return covers.last.index; }
};

class Node final : public Driver {
 public:
  // The cluster must outlive the node.
  Node(Cluster* cluster, NodeId id, Disk disk);

  void Crash();
  // Serve the core's oldest request for a snapshot of the applied state, or for entries from disk.
  // Return false if there is none that can be served.
  bool ServeSnapshotRequest(bool fails = false);
  bool ServeEntriesRequest();

  State state;
  std::vector<SnapshotWanted> snapshots_wanted;
  std::vector<EntriesWanted> entries_wanted;
  uint64_t read_sequence = 0;
  Instant ticked_at;

  // If a flag is set, Cluster::Settle leaves this work to the test.
  bool disk_stalled = false;
  bool apply_paused = false;
  bool snapshots_by_hand = false;
  bool fetches_by_hand = false;

  // Results that a real driver would pass on to its clients.
  std::vector<ProposalResult> proposals;
  std::vector<ConfigChangeResult> config_changes;
  std::vector<TransferResult> transfers;
  std::vector<Notice> notices;

 private:
  void Feed(Event event) override;
  void OnSnapshotWanted(const SnapshotWanted& wanted) override;
  void OnEntriesWanted(const EntriesWanted& wanted) override;
  void Send(Message message) override;
  [[nodiscard]] Index applied() const override { return state.applied(); }
  void Apply(const Entry& entry) override;
  void KeepSnapshot(const SnapshotMeta& meta) override;
  void InstallSnapshot(const SnapshotMeta& meta) override;
  void AnswerRead(const ReadReady& ready) override;

  Cluster* cluster_;
};

}  // namespace keel::raft
