// Replicates the log to one peer: by probing, by streaming, or by snapshot (Raft §5.3, §7).
#include <algorithm>
#include <utility>

#include "raft/raft.h"

namespace keel::raft {

// Sends the peer the entries and the commit index that it lacks, within the limits.
void Raft::Replicate(Progress& peer) {
  const auto is_paused = [&] {
    return peer.flow.IsPaused(options_.inflight_messages_max, options_.inflight_bytes_max);
  };
  // The pause is checked first. After a failed snapshot, the leader must not request another one
  // before the peer has replied.
  if (is_paused() || !IsSendable(peer)) return;
  while (!is_paused()) {
    const bool has_entries = peer.flow.next <= log_.last().index;
    const bool has_commit =
        CommitFor(peer) > peer.flow.commit_sent && peer.repair.health() != Health::kEmpty;
    if (!has_entries && !has_commit) return;
    if (!has_entries && peer.flow.state == FlowState::kReplicate) return SendCommitNotice(peer);
    const Index next_before = peer.flow.next;
    SendAppend(peer, has_entries);
    if (peer.flow.fetching || (has_entries && peer.flow.next == next_before)) return;
  }
}

// Returns whether the leader can send appends to the peer. Requests a snapshot if the log no longer
// has the entries that the peer needs.
bool Raft::IsSendable(Progress& peer) {
  // A voter with an empty directory has forgotten its votes, so it gets nothing until it is
  // replaced.
  if (peer.repair.health() == Health::kEmpty && config().IsVoter(peer.id)) return false;
  if (peer.flow.state == FlowState::kSnapshot || peer.flow.fetching) return false;
  if (peer.flow.next > log_.base().index) return true;
  // A snapshot for a member that is down would only keep the leader from freeing disk space.
  if (peer.liveness.IsSilent(now_)) return false;
  WantSnapshot(peer, Index());
  return false;
}

void Raft::SendAppend(Progress& peer, bool with_entries) {
  if (!with_entries) return SendEntries(peer, {}, 0);
  if (!log_.IsCached(peer.flow.next)) {
    peer.flow.fetching = true;
    out_->entries_wanted.push_back({peer.id, peer.flow.next, options_.message_bytes_max});
    return;
  }
  std::vector<Entry> entries;
  const size_t bytes =
      log_.Slice(peer.flow.next, log_.last().index, options_.message_bytes_max, &entries);
  SendEntries(peer, std::move(entries), bytes);
}

// Needs no reply timer: if the notice is lost, the next heartbeat repeats the commit index.
void Raft::SendCommitNotice(Progress& peer) {
  peer.flow.commit_sent = CommitFor(peer);
  Send(peer.id,
       AppendRequest{
           .prev = log_.last(), .commit = peer.flow.commit_sent, .is_commit_notice = true});
}

void Raft::SendEntries(Progress& peer, std::vector<Entry> entries, size_t bytes) {
  const Index prev = peer.flow.next.Prev();
  peer.flow.NoteAppendSent(CommitFor(peer), entries.size(), bytes);
  peer.flow.timer.Start(now_, RetryMs());
  Send(peer.id, AppendRequest{{prev, *log_.TermAt(prev)}, CommitFor(peer), std::move(entries)});
}

// Returns how long the leader waits for a reply before it asks the peer for the first time.
DurationMs Raft::RetryMs() const { return std::max<DurationMs>(1, 2 * options_.heartbeat_ms); }

// Asks a silent peer for its position. The leader sends no entries again before the peer replies.
void Raft::ProbeAgain(Progress& peer) {
  if (!peer.flow.timer.IsRetryDue(now_, std::max(RetryMs(), options_.election_timeout_ms))) return;
  if (peer.flow.state == FlowState::kSnapshot) {
    if (peer.snapshot.offer.has_value()) Send(peer.id, InstallSnapshot{*peer.snapshot.offer});
  } else if (IsSendable(peer)) {
    SendAppend(peer, /*with_entries=*/false);
  }
}

void Raft::OnAppendReply(const Message& message, const AppendReply& reply) {
  Progress* peer = Peer(message.from);
  if (role_ != Role::kLeader || peer == nullptr) return;
  if (reply.match > log_.last().index) return Drop(message, "it acknowledges unsent entries");
  if (!NoteHealth(*peer, reply.boot, reply.health)) return;
  if (peer->IsWhole()) peer->liveness.MarkActive();
  if (reply.success) {
    OnAcknowledged(*peer, reply);
  } else {
    OnRefused(*peer, reply);
  }
  peer->NoteAnswer(now_, RetryMs());
}

void Raft::OnAcknowledged(Progress& peer, const AppendReply& reply) {
  commit_may_move_ |= peer.Acknowledge(reply.match);
  const bool is_fed = peer.snapshot.IsCoveredBy(peer.match) || peer.match >= log_.base().index;
  if (peer.flow.state == FlowState::kProbe) {
    peer.BecomeReplicate();
  } else if (peer.flow.state == FlowState::kSnapshot && is_fed) {
    // A snapshot or late appends have brought the peer this far. If the log now begins after that
    // index, the peer needs another snapshot.
    trace_("finds that ", peer.id, " has all entries up to ", peer.match);
    // The last reply to a heartbeat may describe the state that the snapshot has replaced.
    peer.rebuild = {.request_at = now_ + RetryMs()};
    peer.BecomeProbe(peer.match.Next());
    peer.BecomeReplicate();
  }
  if (!peer.IsWhole()) return;
  peer.catch_up.Advance(peer.match, log_.last().index, now_, options_.election_timeout_ms);
}

void Raft::OnRefused(Progress& peer, const AppendReply& reply) {
  // The terms of both logs together find the position where they may match in few steps (Raft
  // §5.3).
  const Position meeting = log_.LastAtOrBelow(reply.hint.index, reply.hint.term);
  if (peer.repair.DetectLostEntries(reply.refused)) {
    // The peer may have voted on the basis of the lost entries, so it is repaired like any damaged
    // member.
    trace_("finds that ", peer.id, " has lost entries that it acknowledged");
    peer.BeginRepair(log_.last().index);
  }
  if (peer.flow.state != FlowState::kSnapshot && !reply.refused.IsNone()) {
    peer.Refuse(reply.refused, meeting.index);
  }
}

void Raft::WantSnapshot(Progress& peer, Index at_least) {
  trace_("requests a snapshot for ", peer.id);
  peer.BecomeSnapshot(now_, std::max(log_.base().index, at_least));
  out_->snapshots_wanted.push_back({peer.id, peer.snapshot.needed});
}

void Raft::OnSnapshotReady(const SnapshotReady& ready) {
  Progress* peer = Peer(ready.peer);
  if (role_ != Role::kLeader || peer == nullptr) return;
  const InstallSnapshot install{ready.meta};
  const Message offer{id(), peer->id, term(), install};
  if (!IsWellFormed(offer) || ready.meta.last.index > commit_) return;
  if (peer->IsRebuilding()) return OfferRebuild(*peer, ready.meta);
  if (peer->flow.state != FlowState::kSnapshot) return;
  // The log may have been compacted since the request. Then the entries after this snapshot are
  // missing.
  const Index needed = std::max(peer->snapshot.needed, log_.base().index);
  if (ready.meta.last.index < needed) {
    trace_("finds the snapshot up to ", ready.meta.last, " too old for ", peer->id);
    return WantSnapshot(*peer, needed);
  }
  peer->snapshot.requested_at = now_;
  trace_("sends ", peer->id, " the snapshot up to ", ready.meta.last);
  peer->snapshot.offer = ready.meta;
  peer->flow.timer.Start(now_, RetryMs());
  out_->send_now.push_back(offer);
}

void Raft::OnSnapshotFailed(const SnapshotFailed& failed) {
  Progress* peer = Peer(failed.peer);
  if (role_ != Role::kLeader || peer == nullptr) return;
  peer->rebuild = {.request_at = now_ + options_.election_timeout_ms};
  if (peer->flow.state != FlowState::kSnapshot) return;
  peer->BecomeProbe(peer->match.Next());
  peer->flow.delivery.answered |= failed.is_refused;
  peer->flow.delivery.snapshot_failed = !failed.is_refused;
  // The next attempt waits. Otherwise, if every attempt failed, snapshots would be made without a
  // pause.
  peer->flow.probing = true;
  peer->flow.timer.Start(now_, options_.election_timeout_ms);
}

}  // namespace keel::raft
