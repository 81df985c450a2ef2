// Reduces a history that is not linearizable to a small counterexample.
//
// The shrinker starts with the shortest prefix that is already impossible. Then it drops operations
// as long as the rest stays impossible. It keeps every operation on which a remaining result
// depends. So the counterexample is impossible for the same reason as the whole history, and not
// because its cause was removed.
#pragma once

#include <span>

#include "jepsen/checker/search/model.h"
#include "jepsen/checker/search/verdict.h"

namespace keel::jepsen {

// Shrinks the operations of one part, for which SearchOrder found no order. `blocked` is the
// operation whose result the search could not explain. The reason in the judgement lists the states
// in which the search ended.
[[nodiscard]] Judgement Shrink(std::span<const Operation> operations, size_t blocked,
                               const ModelOptions& options, const Limits& limits);

}  // namespace keel::jepsen
