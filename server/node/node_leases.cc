// Lease requests: the leader answers them from its lease clock, and a follower sends them to it.
#include <utility>

#include "server/node/node.h"

namespace keel::node {

void Node::RenewLease(kv::LeaseId id, LeaseQueryDone done) {
  environment_.roles.node->Post([this, id, done = std::move(done)]() mutable {
    if (shutdown_.is_closed()) return std::move(done)(LeaseQueryResult{});
    lease_requests_.Add({.lease = id, .renews = true}, std::move(done), NowMs());
  });
}

void Node::LeaseRemaining(kv::LeaseId id, LeaseQueryDone done) {
  environment_.roles.node->Post([this, id, done = std::move(done)]() mutable {
    if (shutdown_.is_closed()) return std::move(done)(LeaseQueryResult{});
    lease_requests_.Add({.lease = id}, std::move(done), NowMs());
  });
}

void Node::SendLeaseRequest(NodeId leader, const LeaseRequest& request) {
  if (leader != core_->id()) return environment_.transport->Send(leader, LaneOf(request), request);
  ReplyToLeaseRequest(request, [this, request](const LeaseQueryResult& result) {
    lease_requests_.OnReply(core_->id(),
                            {.boot = request.boot, .sequence = request.sequence, .result = result});
  });
}

void Node::OnLeaseRequest(NodeId from, const LeaseRequest& request) {
  ReplyToLeaseRequest(request, [this, from, request](const LeaseQueryResult& result) {
    const LeaseReply reply{.boot = request.boot, .sequence = request.sequence, .result = result};
    environment_.transport->Send(from, LaneOf(reply), reply);
  });
}

// Answers from this node's lease clock if it leads, and calls `done` later, on the node role.
void Node::ReplyToLeaseRequest(const LeaseRequest& request, LeaseQueryDone done) {
  if (!leading_) {
    return Post([done = std::move(done)]() mutable { std::move(done)(LeaseQueryResult{}); });
  }
  if (request.renews) return leases_.Renew(request.lease, std::move(done));
  leases_.GetRemaining(request.lease, std::move(done));
}

LeaseManager::Options Node::LeaseOptions() {
  return {.node = environment_.roles.node,
          .clock = environment_.clock,
          .tick_ms = options_.lease_tick_ms,
          .propose =
              [this](kv::Operation operation, Term term, ProposalDone done) {
                Propose({.command = kv::EncodeClusterCommand(std::move(operation)),
                         .essential = true,
                         .leader_term = term},
                        std::move(done));
              },
          .confirm = [this](LeaseManager::Confirmed done) { ConfirmLeader(std::move(done)); },
          .counts = [this]() -> kv::OperationCounts& { return apply_.machine().counts(); }};
}

void Node::ConfirmLeader(LeaseManager::Confirmed done) {
  ReadDone on_read = [this, done = std::move(done)](const ReadOutcome& outcome,
                                                    const ReadTimes&) mutable {
    // The step that has answered the read may also have ended the leadership.
    const bool leads = core_->role() == raft::Role::kLeader && core_->term() == term_ &&
                       !std::holds_alternative<raft::ReadRefusal>(outcome);
    std::move(done)(leads ? std::optional(core_->commit()) : std::nullopt);
  };
  Post([this, on_read = std::move(on_read)]() mutable {
    TakeRead(std::move(on_read), ReadWait::kForLeader);
  });
}

}  // namespace keel::node
