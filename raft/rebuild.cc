// Replaces a follower's damaged or lost state by a snapshot of the leader's.
//
// The follower gets and acknowledges entries all the time, so a majority that needs it goes on
// committing. But it must not apply past the snapshot, or the installation would take back what its
// clients have seen. So the leader holds the follower's commit index where it was at the beginning,
// and sends a snapshot that is at least that new. If the attempt fails or the leader changes, the
// follower goes on with the state that it has.
#include "raft/raft.h"

namespace keel::raft {

void Raft::OnStateDamaged() {
  if (!IsStateIntact() || IsInstalling()) return;
  trace_("finds that its state is damaged");
  state_health_ = StateHealth::kDamaged;
}

Index Raft::CommitFor(const Progress& peer) const {
  return peer.IsRebuilding() ? peer.rebuild.commit : commit_;
}

void Raft::AdvanceRebuild(Progress& peer) {
  Rebuild& rebuild = peer.rebuild;
  // Before the first commit of this term, the peer may know a higher commit index than this leader.
  const bool can_send = !IsApplyStalled() && commit_ >= term_start_;
  // A damaged leader still tries for a peer that has nothing: the snapshot fails if it meets
  // damage.
  if (!can_send || peer.status.state_health <= state_health_) {
    rebuild = {};
    return;
  }
  if (peer.flow.state == FlowState::kSnapshot || peer.liveness.IsSilent(now_)) return;
  if (now_ < rebuild.request_at) {
    if (rebuild.offer.has_value() && now_ >= rebuild.offer_at) OfferRebuild(peer, *rebuild.offer);
    return;
  }
  if (!peer.IsRebuilding()) rebuild.commit = commit_;
  if (applied_ < rebuild.commit) return;
  trace_("requests a snapshot for ", peer.id);
  rebuild = {.commit = rebuild.commit, .request_at = now_ + options_.snapshot_timeout_ms};
  out_->snapshots_wanted.push_back({peer.id, rebuild.commit});
}

void Raft::OfferRebuild(Progress& peer, const SnapshotMeta& meta) {
  // The driver may have begun this snapshot for an earlier request.
  if (meta.last.index < peer.rebuild.commit) {
    peer.rebuild.request_at = now_;
    return;
  }
  trace_("sends ", peer.id, " the snapshot up to ", meta.last);
  Send(peer.id, InstallSnapshot{meta});
  peer.rebuild.offer_at = now_ + options_.election_timeout_ms;
  if (peer.rebuild.offer.has_value()) return;
  peer.rebuild.offer = meta;
  peer.rebuild.request_at = now_ + options_.snapshot_timeout_ms;
}

}  // namespace keel::raft
