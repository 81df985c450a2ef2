// Searches for an order of the operations that explains all results. It uses the algorithm of Wing
// and Gong with Lowe's memory of tried states.
//
// The search adds the calls to the order one by one, within the limits of real time, and goes back
// when no result fits. It remembers what it has tried (the state and the set of calls in the order)
// as fingerprints of 128 bits in a table of limited size. It skips attempts that cannot change the
// verdict:
//   - It takes a read as soon as the read fits and never reconsiders it.
//   - It takes equal calls of unknown outcome in the order in which they were made.
//   - It takes such a call only if the next call needs it, and does not repeat with more of them an
//     attempt that it has made with fewer.
//   - It goes back if one of the next reads has become impossible.
//
// If the search finds no order, it returns the operation whose result it could never explain. This
// operation marks the shortest prefix of the history that is already impossible.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "jepsen/checker/search/model.h"
#include "jepsen/checker/search/verdict.h"

namespace keel::jepsen {

struct SearchResult {
  Verdict verdict = Verdict::kLinearizable;
  // An order that explains all results, as indices of operations, if there is one.
  std::vector<size_t> order;
  // Otherwise the operation whose result the search could not explain, and the states in which it
  // failed.
  size_t blocked = 0;
  std::vector<std::string> states;
  size_t tried_count = 0;
  std::string reason;  // why the verdict is kUnknown
};

// Searches for an order. `operations` must be those of the model, in order of their calls and
// without failed ones.
[[nodiscard]] SearchResult SearchOrder(std::span<const Operation> operations, Model* model,
                                       const Limits& limits);

// Searches without looking ahead. This is slower, but `states` then contains exactly the states in
// which `blocked` failed.
[[nodiscard]] SearchResult SearchOrderPlainly(std::span<const Operation> operations, Model* model,
                                              const Limits& limits);

}  // namespace keel::jepsen
