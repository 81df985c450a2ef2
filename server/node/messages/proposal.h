// A write on its way from the API, or from one of the member's own tasks, to the Raft core.
//
// The proposer moves a Proposal to the node, which keeps it until it has an outcome. A plain
// value; one thread at a time may use it.
#pragma once

#include "base/ids.h"
#include "base/payload.h"
#include "server/node/messages/outcome.h"

namespace keel::node {

struct Proposal {
  Payload command;  // an encoded kv::Command
  // True for a write that frees space, or that must not wait for writes that need space. The limits
  // on pending proposals are 50% higher for it.
  bool essential = false;
  Term leader_term;   // if set, the proposal is dropped unless this node leads in this term
  ProposalDone done;  // called exactly once, on the node role
};

}  // namespace keel::node
