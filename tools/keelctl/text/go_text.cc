#include "tools/keelctl/text/go_text.h"

#include <algorithm>
#include <charconv>

#include "base/text.h"

namespace keel::ctl {
namespace {

constexpr std::string_view kHexDigits = "0123456789abcdef";

void AppendHexDigits(std::string* out, uint32_t value, int digits) {
  for (int shift = 4 * (digits - 1); shift >= 0; shift -= 4) {
    out->push_back(kHexDigits[(value >> static_cast<uint32_t>(shift)) & 0xFU]);
  }
}

// Returns the letter after the backslash for escapes such as \n, or 0.
char ShortEscape(uint32_t value) {
  switch (value) {
    case '\a':
      return 'a';
    case '\b':
      return 'b';
    case '\f':
      return 'f';
    case '\n':
      return 'n';
    case '\r':
      return 'r';
    case '\t':
      return 't';
    case '\v':
      return 'v';
    case '"':
    case '\\':
      return static_cast<char>(value);
    default:
      return 0;
  }
}

// Returns whether Go's strconv would print the character as it is. This version accepts everything
// except control characters, unusual spaces and invisible marks.
bool IsPrintable(uint32_t value) {
  if (value < 0x20 || value == 0x7F) return false;
  if (value >= 0x80 && value <= 0xA0) return false;
  if (value == 0xAD || (value >= 0x2000 && value <= 0x200F)) return false;
  if (value >= 0x2028 && value <= 0x202F) return false;
  if (value >= 0x205F && value <= 0x206F) return false;
  if (value == 0x3000 || value == 0xFEFF) return false;
  return !(value >= 0xE000 && value <= 0xF8FF) && (value & 0xFFFEU) != 0xFFFE && value < 0xF0000;
}

std::optional<uint32_t> TakeDigits(std::string_view* text, size_t count, int base) {
  if (text->size() < count) return std::nullopt;
  uint32_t value = 0;
  const char* end = text->data() + count;
  const auto [last, error] = std::from_chars(text->data(), end, value, base);
  if (error != std::errc() || last != end) return std::nullopt;
  text->remove_prefix(count);
  return value;
}

// Parses the part of an escape after the backslash. Returns false if Go does not know it.
bool TakeEscape(std::string_view* text, std::string* out) {
  if (text->empty()) return false;
  const char letter = text->front();
  constexpr std::string_view kLetters = "abfnrtv\\\"'";
  constexpr std::string_view kMeanings = "\a\b\f\n\r\t\v\\\"'";
  if (const size_t at = kLetters.find(letter); at != std::string_view::npos) {
    text->remove_prefix(1);
    out->push_back(kMeanings[at]);
    return true;
  }
  if (letter >= '0' && letter <= '7') {
    const auto value = TakeDigits(text, 3, 8);
    if (!value || *value > 0xFF) return false;
    out->push_back(static_cast<char>(*value));
    return true;
  }
  const size_t digits = letter == 'x' ? 2 : letter == 'u' ? 4 : letter == 'U' ? 8 : 0;
  if (digits == 0) return false;
  text->remove_prefix(1);
  const auto value = TakeDigits(text, digits, 16);
  if (!value || *value > 0x10FFFF) return false;
  if (digits == 2) {
    out->push_back(static_cast<char>(*value));
  } else {
    AppendUtf8(out, *value);
  }
  return true;
}

// Returns the length of the quoted word at the start of `text`, including both quotes, or 0 if the
// closing quote is missing.
size_t QuotedBytes(std::string_view text) {
  const char quote = text.front();
  for (size_t i = 1; i < text.size(); ++i) {
    if (text[i] == quote) return i + 1;
    if (quote == '"' && text[i] == '\\') ++i;
  }
  return 0;
}

}  // namespace

std::string Quote(std::string_view text) {
  std::string out = "\"";
  while (!text.empty()) {
    const CodePoint point = DecodeUtf8(text);
    const auto byte = static_cast<uint8_t>(text.front());
    if (!point.valid) {
      out += "\\x";
      AppendHexDigits(&out, byte, 2);
    } else if (const char letter = ShortEscape(point.value); letter != 0) {
      out += '\\';
      out += letter;
    } else if (IsPrintable(point.value)) {
      out.append(text.substr(0, point.bytes));
    } else if (point.value < 0x20 || point.value == 0x7F) {
      out += "\\x";
      AppendHexDigits(&out, point.value, 2);
    } else if (point.value < 0x10000) {
      out += "\\u";
      AppendHexDigits(&out, point.value, 4);
    } else {
      out += "\\U";
      AppendHexDigits(&out, point.value, 8);
    }
    text.remove_prefix(point.bytes);
  }
  return out += '"';
}

std::optional<std::string> TakeQuoted(std::string_view* text) {
  if (text->empty()) return std::nullopt;
  const char quote = text->front();
  if (quote != '"' && quote != '`') return std::nullopt;
  std::string_view rest = text->substr(1);
  std::string out;
  while (!rest.empty()) {
    const char c = rest.front();
    rest.remove_prefix(1);
    if (c == quote) {
      *text = rest;
      return out;
    }
    if (quote == '"' && c == '\\') {
      if (!TakeEscape(&rest, &out)) return std::nullopt;
    } else if (quote == '"' && c == '\n') {
      return std::nullopt;
    } else {
      out.push_back(c);
    }
  }
  return std::nullopt;
}

Result<std::vector<std::string>> SplitWords(std::string_view line) {
  std::vector<std::string> words;
  while (!line.empty()) {
    const char first = line.front();
    if (IsSpace(first)) {
      line.remove_prefix(1);
      continue;
    }
    if (first == '"' || first == '\'') {
      const size_t bytes = QuotedBytes(line);
      if (bytes == 0) {  // skip a quote without a closing quote
        line.remove_prefix(1);
        continue;
      }
      std::string_view word = line.substr(0, bytes);
      line.remove_prefix(bytes);
      if (first == '\'') {
        words.emplace_back(word.substr(1, bytes - 2));
        continue;
      }
      auto text = TakeQuoted(&word);
      if (!text) return InvalidArgument("invalid quoted string");
      words.push_back(*std::move(text));
      continue;
    }
    const auto* end = std::find_if(line.begin(), line.end(), IsSpace);
    const auto bytes = static_cast<size_t>(end - line.begin());
    words.emplace_back(line.substr(0, bytes));
    line.remove_prefix(bytes);
  }
  return words;
}

std::string HexEscaped(std::string_view bytes) {
  std::string out;
  for (const char c : bytes) {
    out += "\\x";
    AppendHexDigits(&out, static_cast<uint8_t>(c), 2);
  }
  return out;
}

std::string Hex(uint64_t number, size_t width, char fill) {
  std::string out;
  do {
    out.insert(out.begin(), kHexDigits[number & 0xFU]);
    number >>= 4U;
  } while (number != 0);
  if (out.size() < width) out.insert(0, width - out.size(), fill);
  return out;
}

std::string SignedHex16(int64_t number) {
  if (number >= 0) return Hex(static_cast<uint64_t>(number), 16);
  return "-" + Hex(uint64_t{0} - static_cast<uint64_t>(number), 15);
}

namespace {

template <class Number>
Result<Number> ParseGoNumber(std::string_view text, int base) {
  std::string_view digits = text;
  if (digits.size() > 1 && digits.front() == '+' && std::is_signed_v<Number>) {
    digits.remove_prefix(1);
  }
  Number value = 0;
  const char* end = digits.data() + digits.size();
  const auto [last, error] = std::from_chars(digits.data(), end, value, base);
  if (error == std::errc::result_out_of_range)
    return InvalidArgument(Quote(text) + " is too large");
  if (error != std::errc() || last != end || digits.empty()) {
    return InvalidArgument(Quote(text) + " is not a " + (base == 16 ? "hexadecimal" : "whole") +
                           " number");
  }
  return value;
}

}  // namespace

Result<int64_t> ParseInt(std::string_view text, int base) {
  return ParseGoNumber<int64_t>(text, base);
}

Result<uint64_t> ParseUint(std::string_view text, int base) {
  return ParseGoNumber<uint64_t>(text, base);
}

}  // namespace keel::ctl
