// Applies the difference between two versions of a row to the stored row. The versions come from a
// program whose type may lack some fields, and the stored row keeps those. This is a pure function.
#pragma once

#include "kv/table/row_changes.h"

namespace keel::kv {

struct RowDifference {
  const JsonFields& before;
  const JsonFields& after;
};

// Refuses a change of a list if it cannot tell to which element an unknown field belongs. Once
// `charge` has returned false, the result is meaningless.
[[nodiscard]] MaybeRefusal ApplyDifference(const RowDifference& difference,
                                           const ChargeCost& charge, JsonFields* row);

}  // namespace keel::kv
