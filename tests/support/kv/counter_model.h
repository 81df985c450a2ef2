// The model's rules for counters, written from docs/reference/counters.md. Like the model, they
// share no code with kv/. Pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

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

}  // namespace keel::kv::counter_model
