// Evaluates the compares of a transaction, and sums up its reads. These are pure functions, which
// any thread may call.
#pragma once

#include <cstdint>

#include "kv/command/command.h"

namespace keel::kv {

// Returns whether the compare needs the values of its keys.
[[nodiscard]] bool ReadsValues(const Compare& compare);
// Returns whether a compare of kCount is true for this count.
[[nodiscard]] bool HoldsForCount(const Compare& compare, uint64_t count);
// Returns whether a compare is true for this key, if the range has no other.
[[nodiscard]] bool Holds(const Compare& compare, const KeyValue& kv);
// Evaluates a compare whose range has no key. A missing key has no value, and its numbers are zero.
[[nodiscard]] bool MatchesMissingKey(const Compare& compare);

// The reads of a transaction, in both branches and in all nested transactions.
struct TxnReadSummary {
  bool only = true;         // no operation changes a key
  bool single_keys = true;  // every compare and range covers a single key
  uint64_t count = 0;       // number of compares and ranges
};
[[nodiscard]] TxnReadSummary SummarizeReads(const TxnOp& txn);

}  // namespace keel::kv
