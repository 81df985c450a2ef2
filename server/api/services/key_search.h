// Finds the first key in the queue of a lock or an election.
//
// These searches run outside of the admission queue, so those of one user take turns. The functions
// belong to the client thread.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "server/api/services/service_parts.h"

namespace keel::server_api {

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
void FindFirstKey(const PartsPtr& parts, const Caller& caller,
                  std::function<std::optional<kv::RangeRequest>()> make_request,
                  OnceCallback<Result<FirstKey>> done);

}  // namespace keel::server_api
