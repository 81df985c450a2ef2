// Sends lease requests to the leader: renewals, and questions for the remaining time.
//
// Clients send these requests to any member, but only the leader has the lease clock. The tracker
// sends a request to the leader, which may be this node. It sends it again when the leader changes,
// when the connection breaks, or when the receiver replies that it does not lead; a repeated
// request does no harm. A request ends with the first reply of the leader that got it last, or at
// its timeout. The tracker belongs to the node role.
#pragma once

#include <cstdint>
#include <functional>
#include <map>

#include "server/node/messages/outcome.h"
#include "server/node/messages/peer_message.h"

namespace keel::node {

class LeaseRequestTracker {
 public:
  struct Options {
    raft::BootId boot;
    uint64_t timeout_ms = 0;
    size_t requests_max = 65'536;  // further requests fail at once
    std::function<void(NodeId leader, LeaseRequest request)> send;
  };
  explicit LeaseRequestTracker(Options options) : options_(std::move(options)) {}

  struct LeaseQuery {
    kv::LeaseId lease;
    bool renews = false;
  };
  void Add(const LeaseQuery& query, LeaseQueryDone done, uint64_t now_ms);
  // Sets the current leader; none if no leader is known.
  void SetLeader(NodeId leader);
  void OnReply(NodeId from, const LeaseReply& reply);
  void OnLost(NodeId peer);
  // Sends postponed requests again and ends those that have timed out. The node calls it
  // periodically.
  void RunPeriodicTasks(uint64_t now_ms);
  // Ends all requests as if they had timed out.
  void EndAll();

 private:
  struct PendingQuery {
    LeaseQuery query;
    LeaseQueryDone done;
    uint64_t deadline_ms = 0;
    NodeId receiver;  // the member that got the request; none: it must be sent again
  };
  void SendQuery(uint64_t sequence, PendingQuery* pending);

  const Options options_;
  NodeId leader_;
  uint64_t next_sequence_ = 1;
  std::map<uint64_t, PendingQuery> pending_;
};

}  // namespace keel::node
