#include "kv/command/counter.h"

#include "base/numbers.h"

namespace keel::kv {

std::optional<int64_t> ParseCounter(std::string_view value) {
  return value.size() <= kCounterBytesMax ? ParseNumber<int64_t>(value) : std::nullopt;
}

std::string DescribeCrossedBound(const BoundedAdd& add) {
  const std::string bound = add.value + add.delta < add.min ? "min " + std::to_string(add.min)
                                                            : "max " + std::to_string(add.max);
  return "value " + std::to_string(add.value) + ", delta " + std::to_string(add.delta) + ", " +
         bound;
}

}  // namespace keel::kv
