// Splits, joins and encodes text: lists, UTF-8, JSON strings and base64.
//
// These are pure functions over bytes, which any thread may call. None depends on the locale, and
// no input needs to be valid UTF-8. base/bytes.h makes bytes readable, and base/numbers.h converts
// numbers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace keel {

// ---- lists and letters ----

// Keeps empty parts, so the result has at least one element.
[[nodiscard]] std::vector<std::string> Split(std::string_view text, char separator);
// Splits a list at its commas and drops empty elements.
[[nodiscard]] std::vector<std::string> SplitList(std::string_view list);

template <class Texts = std::vector<std::string>>
[[nodiscard]] std::string Join(const Texts& parts, std::string_view separator) {
  std::string text;
  std::string_view before;
  for (const auto& part : parts) text.append(std::exchange(before, separator)).append(part);
  return text;
}

// These five know only ASCII.
[[nodiscard]] constexpr bool IsSpace(char c) { return c == ' ' || (c >= '\t' && c <= '\r'); }
[[nodiscard]] std::string_view Trim(std::string_view text);
[[nodiscard]] std::string LowerCase(std::string_view text);
[[nodiscard]] std::string UpperCase(std::string_view text);
// Returns 0 to 15, or -1 if `digit` is not a hexadecimal digit.
[[nodiscard]] int HexDigitValue(char digit);

// ---- UTF-8 ----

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

// ---- JSON ----

// Each level escapes what the level before it does, and more.
enum class JsonEscapes : uint8_t {
  kRequired,     // quotes, backslashes and control characters; all other bytes stay as they are
  kInvalidUtf8,  // each byte that is not UTF-8 becomes \ufffd
  kLikeGo,       // <, >, &, U+2028 and U+2029, as Go's encoding/json does
};

// Appends `text` in double quotes.
void AppendJsonString(std::string* out, std::string_view text, JsonEscapes escapes);

// ---- base64 ----

// Writes no padding, as gRPC does.
[[nodiscard]] std::string EncodeBase64(std::string_view bytes);
[[nodiscard]] std::string EncodePaddedBase64(std::string_view bytes);
// Reads text with or without padding.
[[nodiscard]] std::optional<std::string> DecodeBase64(std::string_view text);

// Base64 as JWT uses it: with - and _ instead of + and /, and without padding. The decoder accepts
// only what the encoder writes, so that a token has one spelling.
[[nodiscard]] std::string EncodeUrlBase64(std::string_view bytes);
[[nodiscard]] std::optional<std::string> DecodeUrlBase64(std::string_view text);

}  // namespace keel
