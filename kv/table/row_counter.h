// Keeps the counter of a table at or above the numbers of its rows, also of those that were written
// with their ids. So an insert never gives out the number of a row that exists or was deleted.
// These are pure functions of the keys, and their limits are part of the log's format.
#pragma once

#include <cstdint>
#include <optional>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/index/key_source.h"
#include "kv/table/table.h"

namespace keel::kv {

// The counter does not follow higher ids. Otherwise one row could use up all numbers, or move them
// beyond 2^53, where JavaScript rounds them.
inline constexpr uint64_t kFollowedNumberMax = 8'000'000'000'000'000;

// Returns the highest number of a row above `after` and up to `through`, or 0. It reads a bounded
// number of keys.
[[nodiscard]] Result<uint64_t> FindLastNumber(const KeySource& keys, const Table& table,
                                              uint64_t after, uint64_t through);

// Returns the put that raises the stored `counter` to `number`. Returns nothing if it is high
// enough, or if it is no number, because that refuses all inserts anyway.
[[nodiscard]] std::optional<PutOp> RaiseCounter(const Table& table,
                                                const std::optional<KeyValue>& counter,
                                                uint64_t number);

}  // namespace keel::kv
