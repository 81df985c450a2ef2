// The lines of --log-level debug about clients and about Raft.
//
// The member installs these observers only if that level is on. They name addresses, methods,
// members and positions, but no keys, values, passwords or tokens.
#pragma once

#include <span>

#include "base/ids.h"
#include "net/rpc/call_counts.h"
#include "net/rpc/method_table.h"
#include "net/transport/server.h"
#include "raft/raft.h"

namespace keel::server {

// Logs each connection when it opens, and when it closes with the reason.
void LogConnections(net::ServerOptions* options);

// Logs each call that ends with an error. `methods` must outlive the calls.
void LogFailedCalls(const net::MethodTable* methods, net::CallCounts* calls);

// Logs the requests for votes, and the replies to them, that a step is about to receive.
void LogReceivedVotes(const raft::Raft& core, std::span<const raft::Input> inputs);

// Logs what the steps of the Raft core change: its role, votes, transfers of the leadership,
// snapshots and compactions. Belongs to the node role.
class StepLog {
 public:
  // `compacted` is the revision up to which the store is compacted.
  void OnStep(const raft::Raft& core, const raft::Output& out, Revision compacted);

 private:
  // These are from the previous step.
  raft::Role role_ = raft::Role::kFollower;
  Term term_;
  Index log_base_;
  Revision compacted_;
};

}  // namespace keel::server
