// The model's rules for counters and placeholders, written from docs/reference/counters.md. Like
// the model, they share no code with kv/. Pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kv/command/command.h"
#include "kv/command/error.h"

namespace keel::kv::counter_model {

[[nodiscard]] std::optional<int64_t> ToNumber(const std::string& value);

struct Sum {
  KvError error = KvError::kNone;
  int64_t value = 0;
  std::string details = {};  // of the error
};
[[nodiscard]] Sum AddTo(const std::string& value, const AddOp& add);

// Returns those of all branches.
[[nodiscard]] std::vector<std::string> ListPlaceholders(const TxnOp& txn);
[[nodiscard]] bool MisusesPlaceholders(const TxnOp& txn);
// Writes the number in the place of the placeholder, also in nested transactions.
void Substitute(const std::string& placeholder, int64_t number, RequestOp* op);

}  // namespace keel::kv::counter_model
