// Decides how much a write may read, and how many such writes a user may have in progress.
//
// The admission queue knows only the size of a request. But a write of twenty bytes can make every
// member read millions of keys, and nobody knows that before it is applied. So such a write first
// runs as a trial with a small budget (kv/command/command.h), which is enough for nearly all. A
// write that exceeds it has had no effect. It is proposed again with a larger budget, in a turn: a
// user has only a few of these turns, and only one for the full budget. The size of a row that is
// named by its id is known, so its update gets what it needs at once, and so do hundreds of
// inserts. Pure functions.
#pragma once

#include <cstdint>
#include <string>

#include "kv/command/command.h"
#include "kv/index/key_cache.h"
#include "server/api/limits/request_limits.h"

namespace keel::server_api {

void SetFirstBudget(const RequestLimits& limits, kv::KeyCache* keys, kv::Command* command);
void SetNextBudget(const RequestLimits& limits, kv::Command* command);

[[nodiscard]] bool MayHaveHugeReply(const kv::Command& command);
// Returns whether even the first attempt must take a turn. Later ones always do.
[[nodiscard]] bool NeedsFirstTurn(const kv::Command& command);
// The key and the share for SerialTasks.
struct WriteTurn {
  std::string key;
  uint64_t share = 0;
};
[[nodiscard]] WriteTurn ChooseWriteTurn(const kv::Command& command);

}  // namespace keel::server_api
