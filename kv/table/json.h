// Finds the fields of JSON objects, as RFC 8259 defines them.
//
// Members must agree on every row, so what this file accepts is part of the log's format, and no
// library's version may change it. Values stay text, so they keep every digit and byte. These are
// pure functions and plain values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <forward_list>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace keel::kv {

// The object borrows the text from which it was parsed.
class JsonFields {
 public:
  struct Field {
    size_t position = 0;
    std::string_view value;
  };

  JsonFields() = default;
  JsonFields(JsonFields&&) = default;
  JsonFields& operator=(JsonFields&&) = default;

  // Returns INVALID_ARGUMENT unless the text is one object in UTF-8, with at most 64 levels, and
  // without a name twice at its top level.
  [[nodiscard]] static Result<JsonFields> Parse(std::string_view text, size_t fields_max = 1'000);

  // Returns "null" if the field is missing.
  [[nodiscard]] std::string_view Get(std::string_view name) const;
  [[nodiscard]] const std::map<std::string, Field, std::less<>>& all() const { return fields_; }

  // A new field comes last.
  void Set(std::string_view name, std::string value);
  void Remove(std::string_view name);
  [[nodiscard]] std::string ToJson() const;

 private:
  std::map<std::string, Field, std::less<>> fields_;
  std::forward_list<std::string> new_values_;
  size_t next_position_ = 0;
};

// Returns the one value in the text, without the space around it, or nothing if that is no JSON.
[[nodiscard]] std::optional<std::string_view> ParseJsonValue(std::string_view text);

// These two take a valid value, and return nothing if it has another type. An integer has 64 bits,
// and neither a fraction nor an exponent.
[[nodiscard]] std::optional<int64_t> JsonInteger(std::string_view value);
[[nodiscard]] std::optional<std::string> JsonString(std::string_view value);

// Replaces bytes that are no UTF-8 by question marks.
[[nodiscard]] std::string QuoteJson(std::string_view text);

}  // namespace keel::kv
