// One write, on its way from a handler through the Proposer and the WriteQueue.
//
// The steps share it, because each may have to send it again. It belongs to the client thread, so
// the node gets only the encoded command and its conditions (server/node/messages/proposal.h).
#pragma once

#include <memory>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/once_callback.h"
#include "base/payload.h"
#include "base/result.h"
#include "kv/command/command.h"
#include "server/api/call/reply.h"
#include "server/node/messages/outcome.h"

namespace keel::server_api {

struct Proposal {
  kv::Command command;
  // True for an operation that frees space. The node's limits on pending proposals are 50% higher
  // for it.
  bool essential = false;
  // The call that waits for the write, if there is one. Its trace gets the times of the steps, and
  // a write that waits for its turn is dropped if its client has left.
  std::optional<Reply> reply = std::nullopt;

  // Handlers leave this to the Proposer.
  Payload encoded = {};

  void Encode() { encoded = Payload::Of(kv::EncodeCommand(command)); }
  // A transaction takes far more memory than its encoding. So the operation is freed while the node
  // has the write, and restored in the rare case that the write must be sent again.
  void FreeOperation() { command.operation = kv::Operation(); }
  void RestoreOperation() {
    std::optional<kv::Command> decoded = kv::DecodeCommand(encoded.view());
    KEEL_CHECK(decoded.has_value()) << "a valid command cannot be decoded";
    command.operation = std::move(decoded->operation);
  }
};

using ProposalPtr = std::shared_ptr<Proposal>;
// Gets the result if the operation was applied and not refused, and otherwise the error.
using ProposeDone = OnceCallback<Result<node::Applied>>;

}  // namespace keel::server_api
