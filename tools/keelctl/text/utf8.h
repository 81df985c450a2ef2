// Decodes code points from bytes that may not be valid UTF-8.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace keel::ctl {

struct CodePoint {
  static constexpr uint32_t kInvalid = 0xFFFD;
  uint32_t value = kInvalid;
  size_t bytes = 1;  // its length; 1 if it is invalid
  bool valid = false;
};

// Decodes the code point at the start of `text`, which must not be empty.
[[nodiscard]] CodePoint DecodeUtf8(std::string_view text);
[[nodiscard]] bool IsUtf8(std::string_view bytes);
void AppendUtf8(std::string* out, uint32_t value);

// Returns how many columns `text` needs on a terminal: two for a wide character, otherwise one.
[[nodiscard]] size_t DisplayWidth(std::string_view text);

}  // namespace keel::ctl
