#include "keel/requests.h"

#include <unistd.h>

#include <string_view>

#include "base/check.h"

namespace keel::client {

std::string NewPlaceholder() {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
  std::string text(kNumberDigits, '\0');
  const int failed = getentropy(text.data(), text.size());
  KEEL_CHECK(failed == 0) << "the operating system provides no random numbers";
  for (char& byte : text) byte = kLetters[static_cast<unsigned char>(byte) % kLetters.size()];
  return text;
}

std::string PadNumber(uint64_t number) {
  const std::string digits = std::to_string(number);
  return std::string(kNumberDigits - digits.size(), '0') + digits;
}

}  // namespace keel::client
