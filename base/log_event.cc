#include "base/log_event.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/numbers.h"
#include "base/text.h"

namespace keel {

LogEvent& LogEvent::Add(Kind kind, std::string_view key, std::string value) {
  fields_.push_back({.kind = kind, .key = std::string(key), .value = std::move(value)});
  return *this;
}

LogEvent& LogEvent::Number(std::string_view key, uint64_t value) {
  // Most readers of JSON use a double, which would round a longer number.
  constexpr uint64_t kExactMax = 999'999'999'999'999;
  return Add(value <= kExactMax ? Kind::kLiteral : Kind::kWord, key, std::to_string(value));
}

LogEvent& LogEvent::Bool(std::string_view key, bool value) {
  return Add(Kind::kLiteral, key, value ? "true" : "false");
}

LogEvent& LogEvent::Id(std::string_view key, uint64_t id) {
  return Add(Kind::kWord, key, HexNumber(id));
}

LogEvent& LogEvent::Word(std::string_view key, std::string_view value) {
  return Add(Kind::kWord, key, std::string(value));
}

LogEvent& LogEvent::Text(std::string_view key, std::string_view value) {
  return Add(Kind::kText, key, std::string(value));
}

LogEvent& LogEvent::Bytes(std::string_view key, std::string_view value) {
  std::string escaped;
  for (const char c : value) {
    if (c >= ' ' && c <= '~' && c != '"' && c != '\\') {
      escaped += c;
    } else {
      escaped.append("\\x").append(Hex({&c, 1}));
    }
  }
  return Add(Kind::kEscaped, key, std::move(escaped));
}

std::string LogEvent::ToString() const {
  std::string line = "event=" + name_;
  for (const Field& field : fields_) {
    line.append(" ").append(field.key).append("=");
    if (field.kind == Kind::kText) {
      line += QuoteValue(field.value);
    } else if (field.kind == Kind::kEscaped) {
      line.append("\"").append(field.value).append("\"");
    } else {
      line += field.value;
    }
  }
  return line;
}

std::string LogEvent::ToJsonMembers() const {
  constexpr JsonEscapes kEscapes = JsonEscapes::kInvalidUtf8;
  std::string message = name_;
  std::replace(message.begin(), message.end(), '_', ' ');
  std::string others = ",\"event\":";
  AppendJsonString(&others, name_, kEscapes);
  for (const Field& field : fields_) {
    if (field.key == "msg") {
      message = field.value;
      continue;
    }
    others += ',';
    AppendJsonString(&others, field.key, kEscapes);
    others += ':';
    if (field.kind == Kind::kLiteral) {
      others += field.value;
    } else {
      AppendJsonString(&others, field.value, kEscapes);
    }
  }
  std::string members = "\"msg\":";
  AppendJsonString(&members, message, kEscapes);
  return members + others;
}

}  // namespace keel
