#include <algorithm>
#include <utility>

#include "base/text.h"
#include "tools/keelctl/config/formats.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

constexpr std::string_view kPropertyBlanks = " \t\f";

void SkipBlanks(std::string_view* text) {
  text->remove_prefix(std::min(text->find_first_not_of(kPropertyBlanks), text->size()));
}

// Removes one line from *text, and returns it without its first blanks and its end.
std::string_view TakePropertyLine(std::string_view* text) {
  SkipBlanks(text);
  const std::string_view line = text->substr(0, text->find_first_of("\r\n"));
  text->remove_prefix(line.size());
  text->remove_prefix(text->starts_with("\r\n") ? 2 : std::min<size_t>(1, text->size()));
  return line;
}

// Removes the digits of a \u escape from *text. A surrogate pair is two escapes.
Result<uint32_t> TakeCodePoint(std::string_view* text) {
  const auto take = [text]() -> uint32_t {
    const std::string_view digits = text->substr(0, 4);
    text->remove_prefix(digits.size());
    return digits.size() == 4 ? static_cast<uint32_t>(ParseUint(digits, 16).value_or(UINT32_MAX))
                              : UINT32_MAX;
  };
  const uint32_t first = take();
  if (first < 0xD800 || (first >= 0xE000 && first <= 0xFFFF)) return first;
  if (first < 0xDC00 && text->starts_with("\\u")) {
    text->remove_prefix(2);
    const uint32_t second = take() - 0xDC00;
    if (second < 0x400) return 0x10000 + ((first - 0xD800) << 10) + second;
  }
  return InvalidArgument("\\u needs the four hexadecimal digits of a character");
}

// Removes a name or a value from *text, and returns it without escapes.
Result<std::string> TakePropertyText(std::string_view* text, bool is_name) {
  std::string out;
  while (!text->empty()) {
    const char c = text->front();
    if (is_name && (c == '=' || c == ':' || kPropertyBlanks.find(c) != std::string::npos)) break;
    text->remove_prefix(1);
    if (c != '\\' || text->empty()) {
      out += is_name && c == '.' ? '/' : c;
      continue;
    }
    const char letter = text->front();
    text->remove_prefix(1);
    if (letter == 'u') {
      KEEL_ASSIGN_OR_RETURN(const uint32_t code, TakeCodePoint(text));
      AppendUtf8(&out, code);
    } else {
      const size_t at = std::string_view("tnrf").find(letter);
      out += at == std::string::npos ? letter : "\t\n\r\f"[at];
    }
  }
  return out;
}

Result<document::Member> ReadProperty(std::string_view line) {
  KEEL_ASSIGN_OR_RETURN(std::string name, TakePropertyText(&line, true));
  SkipBlanks(&line);
  if (line.starts_with('=') || line.starts_with(':')) line.remove_prefix(1);
  SkipBlanks(&line);
  KEEL_ASSIGN_OR_RETURN(std::string value, TakePropertyText(&line, false));
  return document::Member{std::move(name), document::Value::String(std::move(value))};
}

}  // namespace

Result<document::Value> ParseProperties(std::string_view text) {
  std::vector<document::Member> members;
  for (size_t number = 1; !text.empty(); ++number) {
    std::string line(TakePropertyLine(&text));
    if (line.empty() || line[0] == '#' || line[0] == '!') continue;
    // An odd number of backslashes at the end continues the line.
    for (; (line.size() - line.find_last_not_of('\\') - 1) % 2 == 1; ++number) {
      line.pop_back();
      line += TakePropertyLine(&text);
    }
    Result<document::Member> member = ReadProperty(line);
    if (!member.ok()) return member.status().WithContext("line " + std::to_string(number));
    members.push_back(*std::move(member));
  }
  return document::Value::Map(std::move(members));
}

}  // namespace keel::ctl
