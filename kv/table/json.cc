#include "kv/table/json.h"

#include <algorithm>
#include <charconv>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/numbers.h"
#include "base/text.h"

namespace keel::kv {

namespace {

constexpr int kJsonLevelsMax = 64;

// Returns the length of the character at the start of the text, or 0 if it is invalid.
size_t MultibyteLength(std::string_view text) {
  const CodePoint point = DecodeUtf8(text);
  return point.valid ? point.bytes : 0;
}

// Each function passes one part of the grammar, and returns false if the text has something else.
class JsonScanner {
 public:
  explicit JsonScanner(std::string_view text) : text_(text) {}

  [[nodiscard]] size_t offset() const { return at_; }
  [[nodiscard]] bool End() {
    SkipSpace();
    return at_ == text_.size();
  }

  // Calls `on_field` with the name and the value of each field, until that returns false.
  template <class OnField>
  [[nodiscard]] bool Object(int level, const OnField& on_field) {
    if (!Symbol('{')) return false;
    if (Symbol('}')) return true;
    do {
      std::string name;
      std::string_view value;
      SkipSpace();
      if (!String(level == 1 ? &name : nullptr) || !Symbol(':') || !Value(level + 1, &value) ||
          !on_field(std::move(name), value)) {
        return false;
      }
    } while (Symbol(','));
    return Symbol('}');
  }

  [[nodiscard]] bool Value(int level, std::string_view* value) {
    SkipSpace();
    const size_t begin = at_;
    bool is_valid = false;
    if (Peek() == '{') {
      is_valid = level <= kJsonLevelsMax && Object(level, &AnyField);
    } else if (Peek() == '[') {
      is_valid = level <= kJsonLevelsMax && List(level);
    } else if (Peek() == '"') {
      is_valid = String(nullptr);
    } else {
      is_valid = Peek() <= '9' ? Number() : Word("true") || Word("false") || Word("null");
    }
    *value = text_.substr(begin, at_ - begin);
    return is_valid;
  }

  // Appends the string's content to `out`, unless that is null.
  [[nodiscard]] bool String(std::string* out) {
    if (!Take('"')) return false;
    for (size_t plain = at_;;) {
      const auto special = std::ranges::find_if(text_.substr(at_), [](char c) {
        return static_cast<signed char>(c) < 0x20 || c == '"' || c == '\\';
      });
      at_ = static_cast<size_t>(special - text_.begin());
      const auto byte = static_cast<uint8_t>(Peek());
      if (byte == '"' || byte == '\\') {
        if (out != nullptr) out->append(text_.substr(plain, at_ - plain));
        ++at_;
        if (byte == '"') return true;
        const std::optional<uint32_t> point = Escape();
        if (!point.has_value()) return false;
        if (out != nullptr) AppendUtf8(out, *point);
        plain = at_;
        continue;
      }
      const size_t length = byte < 0x80 ? 1 : MultibyteLength(text_.substr(at_));
      if (byte < 0x20 || length == 0) return false;
      at_ += length;
    }
  }

 private:
  static bool AnyField(const std::string& /*name*/, std::string_view /*value*/) { return true; }

  [[nodiscard]] char Peek() const { return at_ < text_.size() ? text_[at_] : '\0'; }
  void SkipSpace() {
    while (Peek() == ' ' || Peek() == '\n' || Peek() == '\r' || Peek() == '\t') ++at_;
  }
  bool Word(std::string_view word) {
    if (!text_.substr(at_).starts_with(word)) return false;
    at_ += word.size();
    return true;
  }
  [[nodiscard]] bool Symbol(char symbol) {
    SkipSpace();
    return Take(symbol);
  }
  bool Take(char symbol) {
    if (Peek() != symbol) return false;
    ++at_;
    return true;
  }
  [[nodiscard]] bool Digits() {
    const size_t begin = at_;
    while (Peek() >= '0' && Peek() <= '9') ++at_;
    return at_ > begin;
  }
  [[nodiscard]] bool Number() {
    Take('-');
    if (!Take('0') && !Digits()) return false;
    if (Take('.') && !Digits()) return false;
    if (!Take('e') && !Take('E')) return true;
    if (!Take('+')) Take('-');
    return Digits();
  }
  [[nodiscard]] bool List(int level) {
    if (!Symbol('[')) return false;
    if (Symbol(']')) return true;
    do {
      if (std::string_view item; !Value(level + 1, &item)) return false;
    } while (Symbol(','));
    return Symbol(']');
  }
  [[nodiscard]] std::optional<uint32_t> FourDigits() {
    const std::string_view digits = text_.substr(at_, 4);
    uint32_t unit = 0;
    const char* const end =
        std::from_chars(digits.data(), digits.data() + digits.size(), unit, 16).ptr;
    at_ += digits.size();
    return end - digits.data() == 4 ? std::optional(unit) : std::nullopt;
  }
  // Half of a surrogate pair has no form in UTF-8, so it is refused.
  [[nodiscard]] std::optional<uint32_t> Escape() {
    if (const size_t at = std::string_view("\"\\/bfnrt").find(Peek()); at != std::string::npos) {
      ++at_;
      return static_cast<uint32_t>("\"\\/\b\f\n\r\t"[at]);
    }
    const std::optional<uint32_t> high = Take('u') ? FourDigits() : std::nullopt;
    if (!high.has_value() || *high < 0xd800 || *high > 0xdfff) return high;
    const uint32_t low = *high < 0xdc00 && Word("\\u") ? FourDigits().value_or(0) : 0;
    if (low < 0xdc00 || low > 0xdfff) return std::nullopt;
    return 0x10000 + ((*high - 0xd800) << 10) + (low - 0xdc00);
  }

  const std::string_view text_;
  size_t at_ = 0;
};

}  // namespace

Result<JsonFields> JsonFields::Parse(std::string_view text, size_t fields_max) {
  JsonFields object;
  std::string why;
  const auto add = [&](std::string name, std::string_view value) {
    const auto [field, is_new] =
        object.fields_.try_emplace(std::move(name), Field{object.next_position_++, value});
    if (!is_new) why = "the field \"" + ToPrintable(field->first, 64) + "\" occurs twice";
    if (object.next_position_ > fields_max)
      why = "it has more than " + std::to_string(fields_max) + " fields";
    return why.empty();
  };
  JsonScanner scanner(text);
  if (scanner.Object(1, add) && scanner.End()) return object;
  if (why.empty()) why = "it is no JSON object; see byte " + std::to_string(scanner.offset() + 1);
  return InvalidArgument(std::move(why));
}

std::string_view JsonFields::Get(std::string_view name) const {
  const auto found = fields_.find(name);
  return found == fields_.end() ? "null" : found->second.value;
}

void JsonFields::Set(std::string_view name, std::string value) {
  const auto field = fields_.try_emplace(std::string(name), Field{next_position_++, {}}).first;
  field->second.value = new_values_.emplace_front(std::move(value));
}

void JsonFields::Remove(std::string_view name) {
  if (const auto found = fields_.find(name); found != fields_.end()) fields_.erase(found);
}

std::string JsonFields::ToJson() const {
  std::vector<const std::pair<const std::string, Field>*> ordered;
  ordered.reserve(fields_.size());
  for (const auto& field : fields_) ordered.push_back(&field);
  std::ranges::sort(ordered, {}, [](const auto* field) { return field->second.position; });
  std::string text = "{";
  for (const auto* field : ordered) {
    if (text.size() > 1) text += ',';
    text.append(QuoteJson(field->first)).append(":").append(field->second.value);
  }
  text += '}';
  return text;
}

std::optional<std::string_view> ParseJsonValue(std::string_view text) {
  JsonScanner scanner(text);
  std::string_view value;
  return scanner.Value(1, &value) && scanner.End() ? std::optional(value) : std::nullopt;
}

std::optional<int64_t> JsonInteger(std::string_view value) { return ParseNumber<int64_t>(value); }

std::optional<std::string> JsonString(std::string_view value) {
  std::string content;
  return JsonScanner(value).String(&content) ? std::optional(std::move(content)) : std::nullopt;
}

std::string QuoteJson(std::string_view text) {
  std::string quoted = "\"";
  while (!text.empty()) {
    const auto byte = static_cast<uint8_t>(text.front());
    const size_t length = byte < 0x80 ? 1 : MultibyteLength(text);
    if (byte == '"' || byte == '\\') quoted += '\\';
    if (byte < 0x20) {
      quoted.append("\\u00").append(Hex(text.substr(0, 1)));
    } else {
      quoted += length == 0 ? "?" : text.substr(0, length);
    }
    text.remove_prefix(std::max<size_t>(length, 1));
  }
  quoted += '"';
  return quoted;
}

}  // namespace keel::kv
