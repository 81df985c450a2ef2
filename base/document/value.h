// A JSON value, whichever format it was read from. Numbers keep their text, so no digit is lost.
//
// Plain values and pure functions; any thread may use them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"

namespace keel::document {

struct Member;

struct Value {
  enum class Kind : uint8_t { kNull, kBool, kNumber, kString, kList, kMap };

  [[nodiscard]] static Value String(std::string text);
  [[nodiscard]] static Value Bool(bool is_true);
  [[nodiscard]] static Value Number(std::string text);
  [[nodiscard]] static Value List(std::vector<Value> items);
  // Sorts the members. Returns INVALID_ARGUMENT if two have the same name.
  [[nodiscard]] static Result<Value> Map(std::vector<Member> members);

  // Returns the member of a map, or null.
  [[nodiscard]] const Value* Find(std::string_view name) const;
  [[nodiscard]] bool is_scalar() const { return kind != Kind::kList && kind != Kind::kMap; }

  Kind kind = Kind::kNull;
  // The bytes of a string, or the JSON of another scalar.
  std::string text = "null";
  std::vector<Value> items;
  std::vector<Member> members;  // sorted by name
  // Only a YAML value that is left out has this: it is null, but as a key it is the empty string.
  std::shared_ptr<const Value> as_string;
};

struct Member {
  std::string name;
  Value value;
  size_t line = 0;  // of the name in a YAML text, from 1
};

struct JsonLimits {
  size_t depth_max = 64;
  size_t values_max = 200'000;
};

// Returns INVALID_ARGUMENT with the line and column if `text` is not JSON. Duplicate names are an
// error too, because programs disagree on which one counts.
[[nodiscard]] Result<Value> ParseJson(std::string_view text, const JsonLimits& limits = {});

enum class JsonStyle : uint8_t { kCompact, kIndented };
// The result is JSON if all strings are UTF-8.
[[nodiscard]] std::string ToJson(const Value& value, JsonStyle style = JsonStyle::kCompact);

// Returns printable text in double quotes for an error message. Long text is cut.
[[nodiscard]] std::string QuoteName(std::string_view name);

}  // namespace keel::document
