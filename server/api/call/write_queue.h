// Passes encoded writes to the node, and turns their outcomes into results for clients.
//
// The writes of one round of the client thread go to the node together, which wakes it only once.
// The admission queue and the node limit how many writes can wait.
//
// Belongs to the client thread, which must be closed before the queue is destroyed.
#pragma once

#include <list>
#include <optional>
#include <utility>

#include "server/api/call/context.h"
#include "server/api/call/proposal.h"
#include "server/api/limits/serial_tasks.h"

namespace keel::server_api {

class WriteQueue {
 public:
  // All client threads share `turns`.
  WriteQueue(ContextPtr context, SerialTasks* turns)
      : context_(std::move(context)), turns_(turns) {}

  // Proposes `proposal.encoded` as it is. Calls `done` later, on the client thread.
  void Add(const Proposal& proposal, ProposeDone done);
  // Drops the callbacks of all open writes, and all later writes.
  void Close();

 private:
  // The callbacks hold calls of clients, so they stay here. The node gets only their positions.
  struct Open {
    ProposeDone done;
    std::optional<Reply> reply;
    bool has_session = false;
  };

  void Enqueue(const Proposal& proposal, ProposeDone done);
  void Submit();
  void Finish(std::list<Open>::iterator at, node::ProposalOutcome&& outcome);

  const ContextPtr context_;
  SerialTasks* const turns_;
  node::Node::RequestBatch batch_;  // Submit is posted while this is not empty
  std::list<Open> open_;
  bool is_closed_ = false;
};

}  // namespace keel::server_api
