// Raises the counters of all tables and queues after writes were lost, so that no number which a
// client has seen is given again. Restores and promotions use it. It is a pure function of the
// keys.
#pragma once

#include <cstdint>
#include <vector>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/index/key_source.h"

namespace keel::kv {

// Returns one put for each table, after which its next number is `count` higher; none if `count` is
// 0. It reads a bounded number of keys for each table, and leaves out a counter that is no number,
// because that refuses all inserts anyway.
[[nodiscard]] Result<std::vector<PutOp>> PlanSkippedIds(const KeySource& keys, uint64_t count);

}  // namespace keel::kv
