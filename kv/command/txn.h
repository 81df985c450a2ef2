// Evaluates the compares of a transaction, and says what it may do in either branch. These are pure
// functions, which any thread may call.
#pragma once

#include <cstdint>

#include "kv/command/command.h"

namespace keel::kv {

// Returns whether a compare is true for this key.
[[nodiscard]] bool Holds(const Compare& compare, const KeyValue& kv);
// Evaluates a compare whose range has no key. A missing key has no value, and its numbers are zero.
[[nodiscard]] bool MatchesMissingKey(const Compare& compare);

// The reads of a transaction, in both branches and in all nested transactions.
struct TxnReadSummary {
  bool only = true;         // no operation puts or deletes
  bool single_keys = true;  // every compare and range covers a single key
  uint64_t count = 0;       // number of compares and ranges
};
[[nodiscard]] TxnReadSummary SummarizeReads(const TxnOp& txn);

// Returns whether any branch has a put. etcd refuses such transactions while a NOSPACE alarm is
// raised.
[[nodiscard]] bool Puts(const TxnOp& txn);

// Returns whether any range names its own revision. Then all earlier commands must be in the
// engine.
[[nodiscard]] bool ReadsOldRevision(const TxnOp& txn);

}  // namespace keel::kv
