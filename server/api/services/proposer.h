// The first step of every write: it validates and encodes the command, and makes each user's costly
// writes take turns, so that they hardly delay other users.
//
// The admission queue knows only the size of a request. But a write of twenty bytes can make every
// member read millions of keys, and nobody knows that before it is applied. So such a write first
// runs as a trial with a small budget (kv/command/command.h), which is enough for nearly all. A
// write that exceeds it has had no effect. It is proposed again with a larger budget, in a turn: a
// user has only a few of these turns, and only one for the full budget.
//
// Belongs to the client thread, which must be closed before the proposer is destroyed.
#pragma once

#include <string>
#include <utility>

#include "server/api/call/context.h"
#include "server/api/call/proposal.h"
#include "server/api/call/serial_tasks.h"
#include "server/api/schema/schema_gate.h"

namespace keel::server_api {

class Proposer {
 public:
  // All client threads share `turns`.
  Proposer(ContextPtr context, SchemaGate* gate, SerialTasks* turns)
      : context_(std::move(context)), gate_(gate), turns_(turns) {}

  // Calls `done` once, on the client thread, now or later.
  void Propose(Proposal&& proposal, ProposeDone done);

 private:
  void AwaitTurn(const ProposalPtr& proposal, ProposeDone done);
  void ProposeInTurn(const ProposalPtr& proposal, const std::string& turn, ProposeDone done);
  void FinishOrRepeat(const ProposalPtr& proposal, Result<node::Applied> applied, ProposeDone done);

  const ContextPtr context_;
  SchemaGate* const gate_;
  SerialTasks* const turns_;
};

}  // namespace keel::server_api
