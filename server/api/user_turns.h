// Makes each user's costly work take turns, so that it hardly delays other users.
//
// The admission queue knows only the size of a request. But a write of twenty bytes can make every
// member read millions of keys, and nobody knows that before it is applied. So such a write first
// runs as a trial with a small budget (kv/mvcc/command.h), which is enough for nearly all. A write
// that exceeds it has had no effect. It is proposed again with a larger budget, in a turn: a user
// has only a few of these turns, and only one for the full budget.
//
// Locks and elections search their queues outside of the admission queue, so these searches take
// turns too. The functions belong to the client thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "server/api/core.h"

namespace keel::api {

// Gives the command its first budget, if its size does not limit what it reads.
void SetFirstBudget(const ServiceOptions& options, kv::Command* command);
// Returns whether even the first trial must take a turn: a user's many walks over ranges add up.
[[nodiscard]] bool NeedsTurn(const kv::Command& command);
// Proposes a valid command in one of its user's turns for that budget.
void AwaitTurn(Core* core, kv::Command command, const Core::Delivery& delivery, ProposeDone done);
// Returns a callback for the outcome of a trial. It passes the final outcome to `done`.
[[nodiscard]] ProposeDone RepeatIfOverBudget(Core* core, Payload trial,
                                             const Core::Delivery& delivery, ProposeDone done);

// Returns the key in SharedState::user_turns under which the caller does one kind of reads. Without
// auth, each connection has its own.
[[nodiscard]] std::string ReadTurnOf(const std::string& kind, const Caller& caller);

// The first key of a range, and the view in which it was found.
struct FirstKey {
  ViewPtr view;
  std::optional<kv::KeyValue> kv;
};
// Searches the newest view in slices. `make_request` is called when the caller's turn has come, and
// returns nothing if the client has left. Otherwise `done` is called, on the thread for reads.
void FindFirstKey(const CorePtr& core, const Caller& caller,
                  std::function<std::optional<kv::RangeRequest>()> make_request,
                  OnceCallback<Result<FirstKey>> done);

}  // namespace keel::api
