#include "base/numbers.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <utility>

namespace keel {

std::optional<uint64_t> ParseDurationNs(std::string_view text) {
  // Go takes both the micro sign and the Greek letter, but neither days nor weeks.
  constexpr std::array<std::pair<std::string_view, double>, 10> kUnits = {{{"ns", 1},
                                                                           {"us", 1e3},
                                                                           {"\u00b5s", 1e3},
                                                                           {"\u03bcs", 1e3},
                                                                           {"ms", 1e6},
                                                                           {"s", 1e9},
                                                                           {"m", 6e10},
                                                                           {"h", 3.6e12},
                                                                           {"d", 8.64e13},
                                                                           {"w", 6.048e14}}};
  constexpr std::string_view kNumberCharacters = "0123456789.";
  if (text == "0") return 0;
  if (text.empty()) return std::nullopt;
  double total_ns = 0;
  while (!text.empty()) {
    const size_t unit_at = std::min(text.find_first_not_of(kNumberCharacters), text.size());
    const size_t end = std::min(text.find_first_of(kNumberCharacters, unit_at), text.size());
    const std::optional<double> number = ParseNumber<double>(text.substr(0, unit_at));
    const auto* const unit = std::find_if(kUnits.begin(), kUnits.end(), [&](const auto& each) {
      return each.first == text.substr(unit_at, end - unit_at);
    });
    if (!number.has_value() || unit == kUnits.end()) return std::nullopt;
    total_ns += *number * unit->second;
    text.remove_prefix(end);
  }
  if (total_ns > static_cast<double>(INT64_MAX)) return std::nullopt;
  return static_cast<uint64_t>(std::round(total_ns));
}

std::string HexNumber(uint64_t number) {
  std::array<char, 2 * sizeof(number)> digits;
  const auto [end, error] =
      std::to_chars(digits.data(), digits.data() + digits.size(), number, /*base=*/16);
  return {digits.data(), end};
}

}  // namespace keel
