// The first step of every write. It encodes the command, and takes it through the limits in
// limits/request_limits.h and the attempts in limits/write_budget.h.
//
// Belongs to the client thread, which must be closed before the proposer is destroyed.
#pragma once

#include <string>
#include <utility>

#include "server/api/call/context.h"
#include "server/api/call/proposal.h"
#include "server/api/call/read_queue.h"
#include "server/api/call/write_queue.h"
#include "server/api/limits/serial_tasks.h"
#include "server/api/limits/write_budget.h"

namespace keel::server_api {

class Proposer {
 public:
  // All client threads share `turns`.
  Proposer(ContextPtr context, ReadQueue* reads, WriteQueue* writes, SerialTasks* turns)
      : context_(std::move(context)), reads_(reads), writes_(writes), turns_(turns) {}

  // Calls `done` once, on the client thread, now or later.
  void Propose(Proposal&& proposal, ProposeDone done);

 private:
  void Refuse(const Proposal& proposal, const Status& why, ProposeDone done);
  void Authorise(const ProposalPtr& shared, ProposeDone done);
  void Send(const ProposalPtr& proposal, ProposeDone done);
  void AwaitTurn(const ProposalPtr& proposal, ProposeDone done);
  void ProposeInTurn(const ProposalPtr& proposal, const WriteTurn& turn, ProposeDone done);
  void Enqueue(Proposal* proposal, ProposeDone done);
  void FinishOrRepeat(const ProposalPtr& proposal, Result<node::Applied> applied, ProposeDone done);

  const ContextPtr context_;
  ReadQueue* const reads_;
  WriteQueue* const writes_;
  SerialTasks* const turns_;
};

}  // namespace keel::server_api
