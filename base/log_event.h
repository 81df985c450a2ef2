// One event of a log: a name and fields with types.
//
// The same event can be written as key=value for people, or as JSON, in which numbers and Booleans
// stay what they are. A plain value that needs no logging library, so any layer may build one and
// pass it up; server/log/log.h writes it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"

namespace keel {

class LogEvent {
 public:
  explicit LogEvent(std::string_view name) : name_(name) {}

  // Each of these appends a field.
  LogEvent& Number(std::string_view key, uint64_t value);
  template <class Tag>
  LogEvent& Number(std::string_view key, Ordinal<Tag> value) {
    return Number(key, value.value());
  }
  LogEvent& Bool(std::string_view key, bool value);
  // An id is written in hexadecimal. In JSON it is a string, even if it has only digits.
  LogEvent& Id(std::string_view key, uint64_t id);
  LogEvent& Id(std::string_view key, NodeId id) { return Id(key, id.value()); }
  // A word is written without quotes: a name, a path or an address.
  LogEvent& Word(std::string_view key, std::string_view value);
  // A text is written in quotes. The key "msg" sets the message of the JSON line.
  LogEvent& Text(std::string_view key, std::string_view value);
  // Bytes are written in quotes, with \x0a for each one that is not printable ASCII.
  LogEvent& Bytes(std::string_view key, std::string_view value);

  // Returns "event=leader term=3 reason=\"...\"".
  [[nodiscard]] std::string ToString() const;
  // Returns the members of a JSON object: "msg", "event", then the other fields. Without a field
  // "msg", the message is the name with spaces instead of underscores.
  [[nodiscard]] std::string ToJsonMembers() const;

 private:
  enum class Kind : uint8_t { kLiteral, kWord, kText, kEscaped };
  struct Field {
    Kind kind = Kind::kLiteral;
    std::string key;
    std::string value;
  };

  LogEvent& Add(Kind kind, std::string_view key, std::string value);

  std::string name_;
  std::vector<Field> fields_;
};

}  // namespace keel
