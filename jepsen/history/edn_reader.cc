#include "jepsen/history/edn_reader.h"

#include <regex.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <numeric>
#include <unordered_set>
#include <utility>

#include "base/check.h"
#include "base/text.h"

namespace keel::jepsen {
namespace {

// Histories are never nested this deeply, and the stack has room for this many recursive calls.
constexpr int kDepthMax = 256;

bool IsBlank(char byte) {
  return byte == ' ' || byte == '\t' || byte == '\n' || byte == '\r' || byte == ',' ||
         byte == '\f' || byte == '\v';
}

bool EndsToken(char byte) {
  return IsBlank(byte) || std::string_view("()[]{}\";").find(byte) != std::string_view::npos;
}

// The C library's regular expressions compile much faster than std::regex.
regex_t CompilePattern(const char* text) {
  regex_t pattern;
  KEEL_CHECK(::regcomp(&pattern, text, REG_EXTENDED | REG_NOSUB) == 0) << text;
  return pattern;
}

bool MatchesPattern(const std::string& text, const regex_t& pattern) {
  return text.find('\0') == std::string::npos &&
         ::regexec(&pattern, text.c_str(), 0, nullptr, 0) == 0;
}

// Parses exactly four hexadecimal digits. Returns -1 if the text has any other form.
int32_t ParseHex(std::string_view digits) {
  uint32_t code = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), code, 16);
  if (digits.size() != 4 || error != std::errc() || end != digits.data() + 4) return -1;
  return static_cast<int32_t>(code);
}

bool IsDigit(char byte) { return byte >= '0' && byte <= '9'; }

bool LooksNumeric(std::string_view token) {
  if (IsDigit(token[0])) return true;
  return token.size() > 1 && (token[0] == '-' || token[0] == '+') && IsDigit(token[1]);
}

bool ParseInteger(std::string_view digits, int64_t* out) {
  if (digits.starts_with('+')) digits.remove_prefix(1);
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), *out);
  return error == std::errc() && end == digits.data() + digits.size();
}

bool AreDigits(std::string_view text) {
  for (const char byte : text) {
    if (!IsDigit(byte)) return false;
  }
  return !text.empty();
}

Value Number(std::string text) {
  Value value;
  value.kind = ValueKind::kNumber;
  value.text = std::move(text);
  return value;
}

}  // namespace

EdnReader::EdnReader(std::string_view text, Position origin) : text_(text), origin_(origin) {
  line_starts_.push_back(0);
  for (size_t i = 0; i < text.size(); i++) {
    if (text[i] == '\n') line_starts_.push_back(i + 1);
  }
  if (text.starts_with("\xEF\xBB\xBF")) at_ = 3;  // skip a byte order mark
}

Position EdnReader::PositionOf(size_t offset) const {
  const auto after = std::upper_bound(line_starts_.begin(), line_starts_.end(), offset);
  const auto line = static_cast<size_t>(after - line_starts_.begin());
  return {.line = origin_.line + line - 1,
          .column = offset - line_starts_[line - 1] + (line == 1 ? origin_.column : 1)};
}

Status EdnReader::ErrorAt(size_t offset, std::string_view what) const {
  const Position position = PositionOf(offset);
  return InvalidArgument("line " + std::to_string(position.line) + ", column " +
                         std::to_string(position.column) + ": " + std::string(what));
}

Status EdnReader::SkipBlank() {
  while (!AtEnd()) {
    if (IsBlank(Peek())) {
      at_++;
    } else if (Peek() == ';') {
      while (!AtEnd() && Peek() != '\n') at_++;
    } else if (text_.substr(at_, 2) == "#_") {
      at_ += 2;
      if (auto discarded = Read(); !discarded.ok()) return discarded.status();
    } else {
      break;
    }
  }
  return {};
}

Result<Value> EdnReader::Read() {
  KEEL_RETURN_IF_ERROR(SkipBlank());
  if (AtEnd()) return ErrorAt(at_, "unexpected end of text: a value is missing");
  if (depth_ >= kDepthMax) return ErrorAt(at_, "nested deeper than 256 levels");
  depth_++;
  Result<Value> value = ReadForm();
  depth_--;
  return value;
}

Result<Value> EdnReader::ReadForm() {
  switch (Peek()) {
    case '[':
      return ReadSequence(ValueKind::kVector, ']');
    case '(':
      return ReadSequence(ValueKind::kList, ')');
    case '{':
      return ReadMap({});
    case '"':
      return ReadString();
    case '\\':
      return ReadCharacter();
    case '#':
      return ReadDispatch();
    case '^': {
      at_++;
      if (auto metadata = Read(); !metadata.ok()) return metadata.status();
      return Read();
    }
    case ']':
    case ')':
    case '}':
      return ErrorAt(at_, std::string("unexpected '") + Peek() + "' without an opening bracket");
    default:
      return ReadToken();
  }
}

Result<Value> EdnReader::ReadSequence(ValueKind kind, char close) {
  const size_t start = at_++;
  Value value;
  value.kind = kind;
  for (;;) {
    KEEL_RETURN_IF_ERROR(SkipBlank());
    if (AtEnd())
      return ErrorAt(start, std::string("this bracket is never closed by '") + close + "'");
    if (Peek() == close) break;
    auto item = Read();
    if (!item.ok()) return item.status();
    value.items.push_back(*std::move(item));
  }
  at_++;
  return value;
}

Status EdnReader::RefuseDuplicates(const Value& value, size_t stride, size_t start) const {
  std::unordered_set<std::string> seen;
  for (size_t i = 0; i < value.items.size(); i += stride) {
    if (!seen.insert(value.items[i].Canonical()).second) {
      return ErrorAt(start, value.items[i].ToString() + " appears twice in this " +
                                (stride == 1 ? "set" : "map"));
    }
  }
  return {};
}

Result<Value> EdnReader::ReadSet() {
  const size_t start = at_ - 1;
  auto set = ReadSequence(ValueKind::kSet, '}');
  if (!set.ok()) return set;
  KEEL_RETURN_IF_ERROR(RefuseDuplicates(*set, 1, start));
  return set;
}

Result<Value> EdnReader::ReadMap(std::string_view key_namespace) {
  const size_t start = at_;
  auto map = ReadSequence(ValueKind::kMap, '}');
  if (!map.ok()) return map;
  if (map->items.size() % 2 != 0) return ErrorAt(start, "a map needs a value for every key");
  for (size_t i = 0; i < map->items.size() && !key_namespace.empty(); i += 2) {
    Value& key = map->items[i];
    if (key.kind == ValueKind::kKeyword && key.text.find('/') == std::string::npos) {
      key.text = std::string(key_namespace) + "/" + key.text;
    }
  }
  KEEL_RETURN_IF_ERROR(RefuseDuplicates(*map, 2, start));
  return map;
}

Result<Value> EdnReader::ReadString() {
  const size_t start = at_++;
  std::string text;
  while (!AtEnd() && Peek() != '"') {
    if (Peek() == '\\') {
      KEEL_RETURN_IF_ERROR(ReadEscape(&text));
    } else {
      text.push_back(Peek());
      at_++;
    }
  }
  if (AtEnd()) return ErrorAt(start, "this string has no closing quote");
  at_++;
  return Value::String(std::move(text));
}

Result<Value> EdnReader::ReadDispatch() {
  const char next = at_ + 1 < text_.size() ? text_[at_ + 1] : '\0';
  if (next == '{') {
    at_++;
    return ReadSet();
  }
  if (next == ':') return ReadNamespacedMap();
  if (next == '#') {
    Value value;
    value.kind = ValueKind::kNumber;
    const size_t start = at_;
    value.text = TakeToken();
    if (value.text == "##Inf" || value.text == "##-Inf" || value.text == "##NaN") return value;
    return ErrorAt(start, "## must be followed by Inf, -Inf or NaN");
  }
  return ReadTagged();
}

Result<Value> EdnReader::ReadNamespacedMap() {
  const size_t start = at_;
  const std::string_view name = TakeToken().substr(2);
  KEEL_RETURN_IF_ERROR(SkipBlank());
  if (name.empty() || Peek() != '{') return ErrorAt(start, "#:name must be followed by a map");
  return ReadMap(name);
}

Result<Value> EdnReader::ReadTagged() {
  const size_t start = at_;
  at_++;
  Value tagged;
  tagged.kind = ValueKind::kTagged;
  tagged.text = TakeToken();
  if (tagged.text.empty() || std::isalpha(static_cast<unsigned char>(tagged.text[0])) == 0) {
    return ErrorAt(start, "# must be followed by {, _, : or a tag that begins with a letter");
  }
  auto value = Read();
  if (!value.ok()) return value;
  // Clojure prints a record as a tagged map and a tuple as a tagged vector, so drop the tag.
  if (value->IsMap() || value->IsSequence()) return value;
  tagged.items.push_back(*std::move(value));
  return tagged;
}

std::string_view EdnReader::TakeToken() {
  const size_t start = at_;
  while (!AtEnd() && !EndsToken(Peek())) at_++;
  return text_.substr(start, at_ - start);
}

// ---- tokens: escapes, characters, names and numbers ----

Status EdnReader::ReadEscape(std::string* out) {
  const size_t start = at_++;
  const char escape = Peek();
  at_++;
  switch (escape) {
    case 'n':
      out->push_back('\n');
      return {};
    case 't':
      out->push_back('\t');
      return {};
    case 'r':
      out->push_back('\r');
      return {};
    case 'b':
      out->push_back('\b');
      return {};
    case 'f':
      out->push_back('\f');
      return {};
    case '\\':
    case '"':
      out->push_back(escape);
      return {};
    case 'u': {
      const int32_t code = ParseHex(text_.substr(std::min(at_, text_.size()), 4));
      if (code < 0) return ErrorAt(start, "\\u needs four hexadecimal digits");
      AppendUtf8(out, static_cast<uint32_t>(code));
      at_ += 4;
      return {};
    }
    default:
      return ErrorAt(start, "unknown escape: use \\n \\t \\r \\b \\f \\\\ \\\" or \\uXXXX");
  }
}

Result<Value> EdnReader::ReadCharacter() {
  const size_t start = at_++;
  if (AtEnd()) return ErrorAt(start, "a character is missing after the backslash");
  const size_t first = at_++;  // after a backslash even a bracket is a character
  while (!AtEnd() && (std::isalnum(static_cast<unsigned char>(Peek())) != 0 ||
                      static_cast<unsigned char>(Peek()) >= 0x80))
    at_++;
  const std::string_view name = text_.substr(first, at_ - first);
  Value value;
  value.kind = ValueKind::kCharacter;
  value.text = name;
  if (name == "newline") {
    value.text = "\n";
  } else if (name == "return") {
    value.text = "\r";
  } else if (name == "space") {
    value.text = " ";
  } else if (name == "tab") {
    value.text = "\t";
  } else if (name == "formfeed") {
    value.text = "\f";
  } else if (name == "backspace") {
    value.text = "\b";
  } else if (name.size() == 5 && name[0] == 'u') {
    const int32_t code = ParseHex(name.substr(1));
    if (code < 0) return ErrorAt(start, "\\u needs four hexadecimal digits");
    value.text.clear();
    AppendUtf8(&value.text, static_cast<uint32_t>(code));
  } else if (name.size() > 1 && static_cast<unsigned char>(name[0]) < 0x80) {
    return ErrorAt(start, "unknown character \\" + std::string(name));
  }
  return value;
}

Result<Value> EdnReader::ReadToken() {
  const size_t start = at_;
  const std::string_view token = TakeToken();
  if (token == "nil") return Value::Nil();
  if (token == "true") return Value::Bool(true);
  if (token == "false") return Value::Bool(false);
  if (token[0] == ':') return ReadKeyword(token, start);
  if (LooksNumeric(token)) return ReadNumber(token, start);
  if (std::string_view("@`~%").find(token[0]) != std::string_view::npos) {
    return ErrorAt(start, std::string("a value cannot begin with '") + token[0] + "'");
  }
  Value symbol;
  symbol.kind = ValueKind::kSymbol;
  symbol.text = token;
  return symbol;
}

Result<Value> EdnReader::ReadKeyword(std::string_view token, size_t start) {
  if (token.size() < 2 || token[1] == ':' || token.back() == ':' || token.back() == '/') {
    return ErrorAt(start, "'" + std::string(token) + "' is not a keyword");
  }
  return Value::Keyword(std::string(token.substr(1)));
}

Result<Value> EdnReader::ReadRatio(std::string_view token, size_t start) {
  const size_t slash = token.find('/');
  int64_t above = 0;
  int64_t below = 0;
  if (!ParseInteger(token.substr(0, slash), &above) || !AreDigits(token.substr(slash + 1)) ||
      !ParseInteger(token.substr(slash + 1), &below) || below == 0) {
    return ErrorAt(start, "'" + std::string(token) + "' is not a ratio");
  }
  const int64_t common = std::gcd(above, below);
  if (below == common) return Value::Integer(above / common);
  return Number(std::to_string(above / common) + "/" + std::to_string(below / common));
}

Result<Value> EdnReader::ReadNumber(std::string_view token, size_t start) {
  if (token.find('/') != std::string_view::npos) return ReadRatio(token, start);
  int64_t plain = 0;
  if (token[0] != '0' && token[0] != '-' && token[0] != '+' && ParseInteger(token, &plain)) {
    return Value::Integer(plain);  // fast path for most numbers; the patterns below are slow
  }
  static const regex_t kInteger = CompilePattern("^[+-]?(0|[1-9][0-9]*)N?$");
  static const regex_t kReal =
      CompilePattern("^[+-]?(0|[1-9][0-9]*)(\\.[0-9]*)?([eE][+-]?[0-9]+)?M?$");
  const std::string text(token);
  if (int64_t integer = 0; MatchesPattern(text, kInteger)) {
    const std::string_view digits = token.back() == 'N' ? token.substr(0, token.size() - 1) : token;
    if (ParseInteger(digits, &integer)) return Value::Integer(integer);
    return Number(std::string(digits.starts_with('+') ? digits.substr(1) : digits));
  }
  if (!MatchesPattern(text, kReal)) {
    return ErrorAt(start, "'" + text + "' is not a number");
  }
  // Write equal doubles in the same way. An exact decimal number (with M) keeps its text.
  if (token.back() == 'M') return Number(text);
  char shortest[64];
  double real = 0;
  std::from_chars(token.data() + (token[0] == '+' ? 1 : 0), token.data() + token.size(), real);
  const auto written = std::to_chars(shortest, shortest + sizeof(shortest), real);
  std::string canonical(shortest, written.ptr);
  if (canonical.find_first_of(".e") == std::string::npos) canonical += ".0";
  return Number(std::move(canonical));
}

Result<Value> ParseEdn(std::string_view text) {
  EdnReader reader(text);
  auto value = reader.Read();
  if (!value.ok()) return value;
  KEEL_RETURN_IF_ERROR(reader.SkipBlank());
  if (!reader.AtEnd()) return reader.ErrorAt(reader.offset(), "unexpected text after the value");
  return value;
}

}  // namespace keel::jepsen
