#include "server/node/leases/lease_request_tracker.h"

#include <utility>

namespace keel::node {

void LeaseRequestTracker::Add(const LeaseQuery& query, LeaseQueryDone done, uint64_t now_ms) {
  if (pending_.size() >= options_.requests_max) return std::move(done)(LeaseQueryResult{});
  const uint64_t sequence = next_sequence_++;
  PendingQuery& pending = pending_[sequence];
  pending.query = query;
  pending.done = std::move(done);
  pending.deadline_ms = now_ms + options_.timeout_ms;
  SendQuery(sequence, &pending);
}

void LeaseRequestTracker::SendQuery(uint64_t sequence, PendingQuery* pending) {
  pending->receiver = leader_;
  if (leader_.IsNone()) return;
  options_.send(leader_, {.boot = options_.boot,
                          .sequence = sequence,
                          .lease = pending->query.lease,
                          .renews = pending->query.renews});
}

void LeaseRequestTracker::SetLeader(NodeId leader) {
  leader_ = leader;
  // send() must not call back into this class, so the map does not change during the loop.
  for (auto& [sequence, pending] : pending_) SendQuery(sequence, &pending);
}

void LeaseRequestTracker::OnReply(NodeId from, const LeaseReply& reply) {
  const auto found = pending_.find(reply.sequence);
  if (reply.boot != options_.boot || found == pending_.end() || found->second.receiver != from)
    return;
  if (!reply.result.led) {
    // RunPeriodicTasks sends it again; an immediate retry would only loop.
    found->second.receiver = NodeId();
    return;
  }
  LeaseQueryDone done = std::move(found->second.done);
  pending_.erase(found);
  std::move(done)(reply.result);
}

void LeaseRequestTracker::OnLost(NodeId peer) {
  for (auto& [sequence, pending] : pending_) {
    if (pending.receiver == peer) pending.receiver = NodeId();
  }
}

void LeaseRequestTracker::RunPeriodicTasks(uint64_t now_ms) {
  // The map is in the order of arrival. All requests have the same timeout, so this is also the
  // order of their deadlines.
  while (!pending_.empty() && pending_.begin()->second.deadline_ms <= now_ms) {
    LeaseQueryDone done = std::move(pending_.begin()->second.done);
    pending_.erase(pending_.begin());
    std::move(done)(LeaseQueryResult{});
  }
  for (auto& [sequence, pending] : pending_) {
    if (pending.receiver.IsNone()) SendQuery(sequence, &pending);
  }
}

void LeaseRequestTracker::EndAll() {
  std::map<uint64_t, PendingQuery> ended;
  ended.swap(pending_);
  for (auto& [sequence, pending] : ended) std::move(pending.done)(LeaseQueryResult{});
}

}  // namespace keel::node
