#include "keel/requests.h"

namespace keel {

std::string PadNumber(uint64_t number) {
  const std::string digits = std::to_string(number);
  return std::string(kNumberDigits - digits.size(), '0') + digits;
}

}  // namespace keel
