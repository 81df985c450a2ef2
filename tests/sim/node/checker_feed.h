// Passes the events of whole nodes to the checks of tests/support/raft/invariants.h, and records
// the phases of each node.
//
// The checks need to know what a member's disk really holds. A node reports how far its log is
// durable. A crash may have preserved more than that, so this class compares the pending writes
// with the log that the next start finds. The events come from hooks in each node and in the
// network. One thread.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <span>

#include "tests/sim/raft/phases.h"
#include "tests/sim/raft/trace.h"
#include "tests/support/node/sim_member.h"
#include "tests/support/raft/invariants.h"

namespace keel::nodesim {

class CheckerFeed {
 public:
  struct Options {
    node_test::World* world = nullptr;
    raft::ClusterChecker* checker = nullptr;
    sim::PhaseTracker* phases = nullptr;
    sim::TraceHash* trace = nullptr;
    sim::TraceLog* trace_log = nullptr;  // may be null
    // Called with the output of each step.
    std::function<void(const raft::Output&)> on_output;
    // Runs an action soon, outside of all tasks.
    std::function<void(std::function<void()>)> later;
  };
  explicit CheckerFeed(Options options) : options_(std::move(options)) {}

  void AddHooks(node_test::SimMember* member, node::Node::Environment* environment);
  void OnOpened(node_test::SimMember* member);
  void OnEnded(NodeId member);
  // Called when the log of a stopped member was damaged on purpose, so that the member may find
  // entries missing.
  void OnTampered(NodeId member) { books_[member].tampered = true; }

 private:
  struct Book {
    uint64_t key = 0;                   // identifies the member's phases
    std::deque<raft::Persist> written;  // writes that have not reached the disk, oldest first
    raft::Role role = raft::Role::kFollower;
    Index base;
    Index catches_up_to;
    bool catching_up = false;
    bool repairing = false;
    bool tampered = false;
    // For each snapshot that is being sent, the key of its phase.
    std::map<NodeId, uint64_t> streams;
  };

  void OnInputs(const raft::Raft& core, std::span<const raft::Input> inputs);
  void OnStep(node_test::SimMember* member, const raft::Raft& core, const raft::Output& out);
  void OnPersisted(const raft::Raft& core, raft::PersistId id);
  void FindWhatSurvived(Book* book, const raft::Raft& core);
  void WatchPhases(node_test::SimMember* member, const raft::Raft& core, const raft::Output& out);
  void WatchStreams(Book* book, const raft::Output& out);
  void EndStream(Book* book, NodeId peer);

  const Options options_;
  std::map<NodeId, Book> books_;
};

}  // namespace keel::nodesim
