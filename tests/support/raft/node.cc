#include "tests/support/raft/node.h"

#include <utility>

#include "tests/support/raft/cluster.h"

namespace keel::raft {

Node::Node(Cluster* cluster, NodeId id, Disk disk)
    : Driver(id, std::move(disk), &cluster->checks_.rules()), cluster_(cluster) {
  state.covers = this->disk().base();
}

void Node::Crash() {
  StopCore();
  snapshots_wanted.clear();
  entries_wanted.clear();
  read_sequence = 0;
}

bool Node::ServeSnapshotRequest(bool fails) {
  for (auto wanted = snapshots_wanted.begin(); wanted != snapshots_wanted.end(); ++wanted) {
    // The request waits until the state machine has applied enough.
    if (!fails && state.applied() < wanted->at_least) continue;
    const NodeId peer = wanted->peer;
    snapshots_wanted.erase(wanted);
    fails ? Feed(SnapshotFailed{peer}) : MakeSnapshot(peer);
    return true;
  }
  return false;
}

bool Node::ServeEntriesRequest() {
  if (entries_wanted.empty()) return false;
  const EntriesWanted wanted = entries_wanted.front();
  entries_wanted.erase(entries_wanted.begin());
  FetchEntries(wanted);
  return true;
}

void Node::Feed(Event event) { cluster_->Step(id(), std::move(event)); }

void Node::OnSnapshotWanted(const SnapshotWanted& wanted) { snapshots_wanted.push_back(wanted); }

void Node::OnEntriesWanted(const EntriesWanted& wanted) { entries_wanted.push_back(wanted); }

void Node::Send(Message message) { cluster_->wire_.Send(std::move(message)); }

void Node::Apply(const Entry& entry) {
  cluster_->checks_.BeforeApply(*this, entry);
  state.covers.last = {entry.index, entry.term};
  if (entry.kind == EntryKind::kConfig) {
    state.covers.config = Config::Decode(entry.payload.view()).config;
  } else if (entry.kind == EntryKind::kCommand) {
    state.commands.emplace_back(entry.index, std::string(entry.payload.view()));
  }
}

void Node::KeepSnapshot(const SnapshotMeta& meta) {
  cluster_->checks_.OfSnapshot(*this, meta);
  cluster_->snapshots_[meta.last.index] = state;
}

void Node::InstallSnapshot(const SnapshotMeta& meta) {
  cluster_->checks_.BeforeInstall(*this, meta);
  state = cluster_->snapshots_[meta.last.index];
}

void Node::AnswerRead(const ReadReady& ready) {
  for (ReadRecord& read : cluster_->reads_) {
    if (read.id != ready.id) continue;
    read.fate = ReadRecord::Fate::kAnswered;
    read.index = ready.index;
    cluster_->checks_.OfRead(read.requested_at, read.must_see, state.applied());
  }
}

}  // namespace keel::raft
