// Computes the new value of a row after an update, and that of a task after a step in its life.
// These are pure functions. After a refusal, the row may be half changed.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "kv/command/error.h"
#include "kv/command/table_ops.h"
#include "kv/table/table.h"

namespace keel::kv {

struct RowRefusal {
  KvError error = KvError::kNone;
  std::string details = {};
};
using MaybeRefusal = std::optional<RowRefusal>;

// Gets the cost of nested objects. Once it has returned false, the row is meaningless.
using ChargeCost = std::function<bool(uint64_t bytes)>;
[[nodiscard]] MaybeRefusal UpdateRow(const UpdateOp& op, const ChargeCost& charge, JsonFields* row);

[[nodiscard]] std::string MakeTask(std::string_view body, uint64_t due_ms);
struct ClaimTerms {
  Revision claim;
  uint64_t now_ms = 0;
  uint64_t duration_ms = 0;
};
// Returns nothing if the task has had all its attempts, and makes it a dead letter.
[[nodiscard]] std::optional<ClaimResult> ClaimTask(const Table& queue, const ClaimTerms& terms,
                                                   JsonFields* task);
[[nodiscard]] MaybeRefusal SettleTask(const Table& queue, const SettleOp& op, uint64_t now_ms,
                                      JsonFields* task);

}  // namespace keel::kv
