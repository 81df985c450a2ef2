// Splits a history into parts that can be checked separately. Linearizability is local to each
// object, so keys that no operation combines form separate histories (P-compositionality).
#pragma once

#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "jepsen/history/op.h"

namespace keel::jepsen {

struct Part {
  std::optional<Value> key;
  std::vector<Operation> operations;
};

// Splits the history by key. The key is in :key, or it is the first item of a pair [key value], as
// jepsen.independent writes it. Pairs count as keys only if every operation has one. The value of a
// compare-and-set is then [key [old new]]. The values in the parts have no keys.
Result<std::vector<Part>> SplitByKey(std::span<const Operation> operations);

// Returns the same operations as one history, in order of their calls, with the keys in the field
// `key`.
Result<std::vector<Operation>> TakeKeys(std::span<const Operation> operations);

// Splits transactions so that two of them are in one part if a chain of common keys connects them.
Result<std::vector<Part>> SplitTxns(std::span<const Operation> operations);

}  // namespace keel::jepsen
