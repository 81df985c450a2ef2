// Applies committed entries: decides which entries the driver applies, how many at a time, and
// whether they come from the cache or from disk. Handles old entries that the driver reads back,
// for the state machine and for peers.
#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "raft/raft.h"

namespace keel::raft {

void Raft::CommitTo(Index index) {
  if (index <= commit_) return;
  commit_ = index;
  trace_("commits entries up to ", commit_);
  if (role_ == Role::kLeader) ReleaseHeldReads();
  if (configs_.current_index() <= commit_) OnConfigCommitted();
}

// A member applies entries only once they are durable on its own disk, so that its state is never
// ahead of the log from which it must be rebuilt.
Index Raft::Deliverable() const {
  if (KEEL_MUTANT(kAckBeforeFsync3)) return commit_;
  return std::min(commit_, durability_.index());
}

void Raft::Deliver() {
  // Each update has at most one batch, which keeps it within its size limit. The driver's Applied
  // event triggers the next batch.
  if (state_lost() || IsInstalling() || !out_->committed.empty()) return;
  const Index upto = Deliverable();
  if (delivered_ >= upto || apply_.unapplied_bytes >= options_.unapplied_bytes_max) return;
  const Index first = delivered_.Next();
  if (log_.IsCached(first)) {
    std::vector<Entry> entries;
    const size_t bytes = log_.Slice(first, upto, options_.committed_batch_bytes_max, &entries);
    return DeliverCommitted(std::move(entries), bytes);
  }
  if (apply_.fetching || now_ < apply_.fetch_not_before) return;
  if (!IsApplying()) apply_.progress_at = now_;
  apply_.fetching = true;
  out_->entries_wanted.push_back({NodeId(), first, options_.committed_batch_bytes_max});
}

void Raft::DeliverCommitted(std::vector<Entry> entries, size_t bytes) {
  if (apply_.unapplied.empty()) apply_.progress_at = now_;
  apply_.fetch_not_before = Instant();
  delivered_ = entries.back().index;
  apply_.unapplied.push_back({delivered_, bytes});
  apply_.unapplied_bytes += bytes;
  if (out_->committed.empty()) {
    out_->committed = std::move(entries);
  } else {
    std::move(entries.begin(), entries.end(), std::back_inserter(out_->committed));
  }
}

void Raft::OnApplied(const Applied& applied) {
  if (applied.index.IsNone()) apply_.progress_at = now_;
  if (applied.index <= applied_ || applied.index > delivered_) return;
  applied_ = applied.index;
  apply_.progress_at = now_;
  while (!apply_.unapplied.empty() && apply_.unapplied.front().last <= applied_) {
    apply_.unapplied_bytes -= apply_.unapplied.front().bytes;
    apply_.unapplied.pop_front();
  }
}

void Raft::OnCompact(const Compact& compact) {
  const Index upto = std::min({compact.index, applied_, durability_.index()});
  if (upto <= log_.base().index) return;
  log_.CompactTo(upto);
  configs_.CompactTo(upto);
  trace_("compacts its log up to ", log_.base());
}

// Handles entries that the state machine or a peer is waiting for. The driver may return more
// entries than requested; those beyond the size limit, or not yet ready to apply, are fetched again
// later.
void Raft::OnEntriesFetched(const EntriesFetched& fetched) {
  const bool is_to_apply = fetched.peer.IsNone();
  const size_t bytes_max =
      is_to_apply ? options_.committed_batch_bytes_max : options_.message_bytes_max;
  const Index upto = is_to_apply ? Deliverable() : log_.last().index;
  std::vector<Entry> entries;
  size_t bytes = 0;
  for (const Entry& entry : fetched.entries) {
    const size_t cost = CostBytes(entry);
    const bool is_ours = entry.index == fetched.first + entries.size() && entry.index <= upto &&
                         log_.Matches({entry.index, entry.term});
    if (!is_ours || (!entries.empty() && bytes + cost > bytes_max)) break;
    bytes += cost;
    entries.push_back(entry);
  }
  if (is_to_apply) {
    apply_.fetching = false;
    if (fetched.first != delivered_.Next() || IsInstalling()) return;
    if (!entries.empty()) return DeliverCommitted(std::move(entries), bytes);
    // The driver could not read any entry. The core waits before it asks again, to avoid a busy
    // loop.
    apply_.fetch_not_before = now_ + options_.heartbeat_ms;
    return;
  }
  Progress* peer = Peer(fetched.peer);
  if (role_ != Role::kLeader || peer == nullptr || !peer->flow.fetching) return;
  peer->flow.fetching = false;
  if (fetched.entries.empty()) return WantSnapshot(*peer, std::min(commit_, peer->flow.next));
  if (entries.empty() || fetched.first != peer->flow.next || !IsSendable(*peer)) return;
  SendEntries(*peer, std::move(entries), bytes);
}

// Returns whether a snapshot is being written. Until the write completes, the disk has the old
// state.
bool Raft::IsInstalling() const {
  return install_.unsaved.has_value() || durability_.IsInFlight(install_.persist);
}

}  // namespace keel::raft
