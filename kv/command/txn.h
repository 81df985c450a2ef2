// Evaluates the compares of a transaction, and says what it may do in either branch. These are pure
// functions, which any thread may call.
#pragma once

#include <cstdint>
#include <optional>
#include <variant>

#include "kv/command/command.h"

namespace keel::kv {

// Calls `visit` with each operation of both branches, and with those of nested transactions.
template <class Visitor>
void ForEachOperation(const TxnOp& txn, const Visitor& visit) {
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      const auto* nested = std::get_if<NestedTxn>(&op);
      if (nested == nullptr) {
        visit(op);
      } else if (!nested->txn.empty()) {
        ForEachOperation(nested->txn.front(), visit);
      }
    }
  }
}

// The rows that an operation on a table or a queue may touch.
struct RowAccess {
  KeyRange keys;
  bool reads = false;
  bool writes = false;
};
// Returns nothing for other operations.
[[nodiscard]] std::optional<RowAccess> FindRowAccess(const RequestOp& op);
// Returns whether the operation begins a TTL, a delay or a claim, which a slow time would shorten.
[[nodiscard]] bool CountsFromNow(const Operation& operation);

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
// Returns whether the operation is a client's, and may change keys.
[[nodiscard]] bool WritesKeys(const Operation& operation);

// Returns whether any branch may put a key. etcd refuses such transactions while a NOSPACE
// alarm is raised.
[[nodiscard]] bool Puts(const TxnOp& txn);
// Returns whether a task is written again. That counts as no put, so that a full queue can drain.
[[nodiscard]] bool RewritesTask(const RequestOp& op);
[[nodiscard]] bool RewritesTasks(const TxnOp& txn);

// Returns whether the operation reads more than a single key, at a revision that it names.
[[nodiscard]] bool IsRangeAtRevision(const RequestOp& op);
// Returns whether any branch has such an operation.
[[nodiscard]] bool HasRangeAtRevision(const TxnOp& txn);
// Returns whether any range names its own revision. Then all earlier commands must be in the
// engine.
[[nodiscard]] bool ReadsOldRevision(const TxnOp& txn);

}  // namespace keel::kv
