// Brings each lease request to the leader's LeaseManager, and the reply back to the client.
//
// The requests of this member's clients wait in a LeaseRequestTracker. If this member leads, they
// go straight to its own manager, which also answers those of the other members. The node owns the
// router, and it belongs to the node role.
#pragma once

#include <cstdint>

#include "raft/types.h"
#include "server/node/leases/lease_manager.h"
#include "server/node/leases/lease_request_tracker.h"
#include "server/node/messages/transport.h"

namespace keel::node {

class LeaseRouter {
 public:
  struct Options {
    NodeId self;
    raft::BootId boot;
    uint64_t timeout_ms = 0;  // for each request of a client
    Transport* transport = nullptr;
    LeaseManager::Options manager;
  };
  explicit LeaseRouter(const Options& options);
  LeaseRouter(const LeaseRouter&) = delete;
  LeaseRouter& operator=(const LeaseRouter&) = delete;

  // Takes a request of a client.
  void Add(const LeaseRequestTracker::LeaseQuery& query, LeaseQueryDone done, uint64_t now_ms);
  // Takes a request of another member.
  void OnRequest(NodeId from, const LeaseRequest& request);
  // `leader` is none if it is unknown. `own_term` is none unless this member leads.
  void SetLeader(NodeId leader, Term own_term);
  // Ends all requests. Later ones end at once.
  void Shutdown();

  // The node reports all other events directly to these two.
  [[nodiscard]] LeaseManager& manager() { return manager_; }
  [[nodiscard]] const LeaseManager& manager() const { return manager_; }
  [[nodiscard]] LeaseRequestTracker& requests() { return requests_; }

 private:
  void SendToLeader(NodeId leader, const LeaseRequest& request);

  const NodeId self_;
  Executor* const node_;
  Transport* const transport_;
  LeaseManager manager_;
  LeaseRequestTracker requests_;
  bool is_leader_ = false;
  bool is_stopped_ = false;
};

}  // namespace keel::node
