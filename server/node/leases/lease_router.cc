#include "server/node/leases/lease_router.h"

#include <utility>

namespace keel::node {

LeaseRouter::LeaseRouter(const Options& options)
    : self_(options.self),
      node_(options.manager.node),
      transport_(options.transport),
      manager_(options.manager),
      requests_({.boot = options.boot,
                 .timeout_ms = options.timeout_ms,
                 .send = [this](NodeId leader, const LeaseRequest& request) {
                   SendToLeader(leader, request);
                 }}) {}

void LeaseRouter::Add(const LeaseRequestTracker::LeaseQuery& query, LeaseQueryDone done,
                      uint64_t now_ms) {
  if (is_stopped_) return std::move(done)(LeaseQueryResult{});
  requests_.Add(query, std::move(done), now_ms);
}

void LeaseRouter::SendToLeader(NodeId leader, const LeaseRequest& request) {
  if (leader == self_) return OnRequest(self_, request);
  transport_->Send(leader, TrafficOf(request), request);
}

// The reply always comes later, because the tracker must not be called while it sends.
void LeaseRouter::OnRequest(NodeId from, const LeaseRequest& request) {
  const auto done = [this, from, request](const LeaseQueryResult& result) {
    const LeaseReply reply{.boot = request.boot, .sequence = request.sequence, .result = result};
    if (from == self_) return requests_.OnReply(self_, reply);
    transport_->Send(from, TrafficOf(reply), reply);
  };
  if (!is_leader_) return node_->Post([done] { done(LeaseQueryResult{}); });
  if (request.renews) return manager_.Renew(request.lease, done);
  manager_.GetRemaining(request.lease, done);
}

void LeaseRouter::SetLeader(NodeId leader, Term own_term) {
  is_leader_ = !own_term.IsNone();
  manager_.SetTerm(own_term);
  requests_.SetLeader(leader);
}

void LeaseRouter::Shutdown() {
  is_stopped_ = true;
  is_leader_ = false;
  manager_.SetTerm(Term());
  requests_.EndAll();
}

}  // namespace keel::node
