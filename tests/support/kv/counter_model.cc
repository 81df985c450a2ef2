#include "tests/support/kv/counter_model.h"

#include <cerrno>
#include <cstdlib>

namespace keel::kv::counter_model {

std::optional<int64_t> ToNumber(const std::string& value) {
  const size_t sign = value.starts_with('-') ? 1 : 0;
  if (value.size() == sign || value.size() > 20) return std::nullopt;
  if (value.find_first_not_of("0123456789", sign) != std::string::npos) return std::nullopt;
  errno = 0;
  const int64_t number = std::strtoll(value.c_str(), nullptr, 10);
  if (errno != 0) return std::nullopt;
  return number;
}

Sum AddTo(const std::string& value, const AddOp& add) {
  const std::optional<int64_t> old = ToNumber(value);
  if (!old.has_value()) return {KvError::kNotANumber};
  if (add.delta > 0 ? *old > INT64_MAX - add.delta : *old < INT64_MIN - add.delta) {
    return {KvError::kOverflow};
  }
  const int64_t sum = *old + add.delta;
  const std::string facts =
      "value " + std::to_string(*old) + ", delta " + std::to_string(add.delta);
  if (sum < add.min) return {KvError::kOutOfBounds, 0, facts + ", min " + std::to_string(add.min)};
  if (add.max < sum) return {KvError::kOutOfBounds, 0, facts + ", max " + std::to_string(add.max)};
  return {.value = sum};
}

}  // namespace keel::kv::counter_model
