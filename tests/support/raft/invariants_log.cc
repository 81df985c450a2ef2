// Checks the rules on logs: matching, immutability, commits, deliveries and reads (Raft §5.3,
// §5.4).
#include <algorithm>

#include "tests/support/raft/invariants.h"

namespace keel::raft {

// Applies the writes that the core requests to the checker's copy of the log. Afterwards both logs
// must be equal; otherwise the core has changed its log without writing the change to disk.
void ClusterChecker::MirrorLog(Node& node, const Raft& core, const Persist& persist) {
  if (persist.snapshot.has_value()) MirrorSnapshot(node, core, persist);
  if (!persist.entries.empty()) {
    const Index first = persist.entries.front().index;
    if (first <= node.log.base() || first > node.log.last().Next()) {
      Report("contiguous-log", node.id,
             EntryAt(first) + " does not follow the last entry of the log");
      return;
    }
    if (first <= node.log.last()) {
      CheckCut(node, core, first);
      node.log.TruncateFrom(first);
      node.configs.TruncateFrom(first);
    }
    for (const Entry& entry : persist.entries) {
      if (entry.index != node.log.last().Next()) {
        Report("contiguous-log", node.id,
               EntryAt(entry.index) + " is persisted with a gap before it");
        return;
      }
      node.log.Append(entry);
      CheckAppended(node, entry.index);
      if (entry.kind == EntryKind::kConfig) MirrorConfig(node, core, entry);
    }
  }
  const Position last = core.log().last();
  if (node.log.last() != last.index || node.log.At(last.index).term != last.term) {
    Report("log-is-persisted", node.id,
           "its log ends at " + std::to_string(last.index.value()) +
               ", but the persisted log ends at " + std::to_string(node.log.last().value()));
    node.log.Reset(last.index, {last.term, 0});
  }
  if (core.configs().current_index() != node.configs.current_index() ||
      (core.configs().current_index() != config_before_step_ &&
       core.config() != node.configs.current())) {
    Report("config-in-log", node.id, "the config in force is not the last one in its log");
    node.configs = core.configs();
  }
}

void ClusterChecker::MirrorSnapshot(Node& node, const Raft& core, const Persist& persist) {
  const SnapshotMeta& meta = *persist.snapshot;
  const HashChain::Link link = LinkAt(meta.last);
  const bool keeps =
      persist.keeps_log && node.log.Holds(meta.last.index) && node.log.At(meta.last.index) == link;
  if (persist.keeps_log && !keeps) {
    Report("snapshot-truth", node.id, "it keeps a log that differs from the snapshot's end");
  }
  if (!keeps) {
    if (meta.last.index < node.commit) {
      Report("committed-immutable", node.id,
             "a snapshot up to " + EntryAt(meta.last.index) +
                 " replaces a log that is committed up to " + EntryAt(node.commit));
    }
    // The entries that a snapshot replaces must be covered by it, or must not be committed.
    if (node.log.last() > meta.last.index) CheckCut(node, core, meta.last.index.Next());
    node.log.Reset(meta.last.index, link);
    node.configs = ConfigHistory(meta.last.index, meta.config);
  } else {
    node.configs.CompactTo(meta.last.index);
  }
  // The state jumps to the snapshot's end, so the entries before it are never delivered.
  node.delivered = node.applied = meta.last.index;
  node.commit = std::max(node.commit, meta.last.index);
}

void ClusterChecker::CheckCut(const Node& node, const Raft& core, Index from) {
  if (from <= node.commit) {
    Report("committed-immutable", node.id,
           "it cuts from " + EntryAt(from) + ", but has committed up to " + EntryAt(node.commit));
  }
  if (committed_.AgreesAt(node.log, from)) {
    Report("committed-immutable", node.id, "it cuts " + EntryAt(from) + ", which is committed");
  }
  if (from <= node.acknowledged.index && node.acknowledged.term == core.term()) {
    Report("acknowledged-immutable", node.id,
           "it cuts " + EntryAt(from) + ", which it has acknowledged in this term");
  }
}

// Log matching: all logs that hold an entry with the same index and term agree in all entries up to
// it.
void ClusterChecker::CheckAppended(const Node& node, Index index) {
  const HashChain::Link& link = node.log.At(index);
  if (first_seen_.size() <= index.value()) first_seen_.resize(index.value() + 1);
  HashChain::Link& first = first_seen_[index.value()];
  if (first.term.IsNone()) first = link;
  uint64_t known = first.chain;
  if (first.term != link.term) {
    known = also_seen_.emplace(Position{index, link.term}, link.chain).first->second;
  }
  if (known != link.chain) {
    Report("log-matching", node.id,
           EntryAt(index) + " of term " + std::to_string(link.term.value()) +
               " differs, or follows other entries, from the one in another log");
  }
}

void ClusterChecker::CheckCommit(Node& node, const Raft& core) {
  const Index commit = core.commit();
  if (commit < node.commit) {
    Report("commit-forward", node.id, "its commit index goes back to " + EntryAt(commit));
  }
  if (commit > node.log.last()) {
    return Report("commit-in-log", node.id,
                  EntryAt(commit) + " is committed, but is not in its log");
  }
  if (commit > node.commit) {
    // A leader that commits its own removal steps down in the same step.
    const bool has_led = node.role == Role::kLeader && core.term() == node.vote.term;
    if (core.role() == Role::kLeader || has_led) CheckLeaderCommit(node, core);
    // If the entry at `known` agrees, all entries before it agree. Entries beyond it are committed
    // for the first time, so the checker records them.
    const Index known = std::min(commit, committed_.last());
    if (node.log.Holds(known) && committed_.Holds(known) && !committed_.AgreesAt(node.log, known)) {
      Report("state-machine-safety", node.id,
             "it commits a different " + EntryAt(known) + " than is committed elsewhere");
    }
    for (Index i = committed_.last().Next(); i <= commit && node.log.Holds(i); i = i.Next()) {
      committed_.AppendLink(node.log.At(i));
      committed_in_.push_back(core.term());
    }
  }
  node.commit = commit;
}

void ClusterChecker::CheckApply(Node& node, const Raft& core, const Output& out) {
  for (const Entry& entry : out.committed) {
    if (entry.index != node.delivered.Next()) {
      Report("delivered-in-order", node.id,
             EntryAt(entry.index) + " is delivered after " + EntryAt(node.delivered));
    }
    node.delivered = entry.index;
    const bool is_known = !entry.index.IsNone() && committed_.Holds(entry.index) &&
                          committed_.Holds(entry.index.Prev());
    if (is_known &&
        HashChain::Extend(committed_.At(entry.index.Prev()), entry) != committed_.At(entry.index)) {
      Report("state-machine-safety", node.id,
             "it delivers a different " + EntryAt(entry.index) + " than is committed");
    }
    if (!is_known)
      Report("delivered-committed", node.id, EntryAt(entry.index) + " is not committed");
  }
  node.delivered = core.delivered();
  node.applied = core.applied();
  if (!out.committed.empty() && !node.disk.AgreesAt(committed_, out.committed.back().index)) {
    Report("delivered-durable", node.id,
           "it delivers " + EntryAt(out.committed.back().index) + ", which its disk does not hold");
  }
}

// Entries that the core considers durable are on the disk and equal its log.
void ClusterChecker::CheckDurability(const Node& node, const Raft& core) {
  const Index durable = core.durability().index();
  if (durable > node.log.last()) {
    return Report("durable-truth", node.id,
                  EntryAt(durable) + " is durable, but is not in its log");
  }
  if (durable <= node.log.base() || durable <= node.disk.base()) return;
  if (!node.disk.AgreesAt(node.log, durable)) {
    Report("durable-truth", node.id,
           "it wrongly considers its log durable up to " + EntryAt(durable));
  }
}

void ClusterChecker::CheckReads(Node& node, const Raft& core, const Output& out) {
  constexpr size_t kReadsKept = 4096;
  for (const ReadReady& ready : out.reads_ready) {
    const auto requested = std::lower_bound(
        node.reads.begin(), node.reads.end(), ready.id.sequence,
        [](const PendingRead& read, uint64_t sequence) { return read.sequence < sequence; });
    const bool is_ours = ready.id.node == node.id && ready.id.boot == core.options().boot &&
                         requested != node.reads.end() && requested->sequence == ready.id.sequence;
    if (!is_ours) {
      Report("read-was-asked", node.id, "it serves a read that was not requested in this boot");
    } else if (ready.index < requested->floor) {
      Report("read-is-fresh", node.id,
             "a read is served at " + EntryAt(ready.index) + "; " + EntryAt(requested->floor) +
                 " was committed when it arrived");
    }
  }
  while (node.reads.size() > kReadsKept) node.reads.pop_front();
}

}  // namespace keel::raft
