// The rules for counters: keys whose values are decimal numbers. These are pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace keel::kv {

inline constexpr size_t kCounterBytesMax = 20;

// Returns nothing if the value is not a decimal 64-bit number.
[[nodiscard]] std::optional<int64_t> ParseCounter(std::string_view value);

struct BoundedAdd {
  int64_t value = 0;  // before the addition
  int64_t delta = 0;
  int64_t min = 0;
  int64_t max = 0;
};
// Returns the details of kOutOfBounds, such as "value 3, delta -5, min 0". The sum must fit into 64
// bits. Sessions store this text, so all members must write the same one.
[[nodiscard]] std::string DescribeCrossedBound(const BoundedAdd& add);

}  // namespace keel::kv
