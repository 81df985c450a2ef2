// The form of a schema that schema_compiler.cc builds and schema_checker.cc runs. It is immutable
// once it is built.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "schema/schema.h"
#include "schema/value.h"

namespace re2 {
class RE2;
}  // namespace re2

namespace keel::schema {

enum class Keyword : uint8_t {
  kFalse,  // the schema `false`
  kType,
  kEnum,
  kRef,
  kMinimum,
  kMaximum,
  kExclusiveMinimum,
  kExclusiveMaximum,
  kMultipleOf,
  kMinSize,
  kMaxSize,
  kPattern,
  kRequired,
  kProperties,
  kPatternProperties,
  kAdditionalProperties,
  kPropertyNames,
  kDependencies,
  kPrefixItems,
  kItems,
  kContains,
  kUniqueItems,
  kAllOf,
  kAnyOf,
  kOneOf,
  kNot,
  kIf,
  // Other rules read these.
  kThen,
  kElse,
  kMinContains,
  kMaxContains,
};

struct Subschema;

struct Rule {
  Keyword keyword = Keyword::kFalse;
  std::string_view name;
  // The rule ignores values of other kinds; kNull: it applies to all.
  Value::Kind applies_to = Value::Kind::kNull;
  const Value* argument = nullptr;
  long double number = 0;
  // If the argument is a list or a map, these two have its order. A dependency that is a list of
  // names has a null subschema.
  std::vector<const Subschema*> subschemas;
  std::vector<std::shared_ptr<const re2::RE2>> patterns;
  // The names of types, or the canonical forms of values.
  std::set<std::string, std::less<>> allowed;
};

struct Subschema {
  [[nodiscard]] const Rule* Find(Keyword keyword) const {
    for (const Rule& rule : rules) {
      if (rule.keyword == keyword) return &rule;
    }
    return nullptr;
  }

  const Value* source = nullptr;
  std::string location;  // "#/properties/port"
  std::vector<Rule> rules;
};

struct CompiledSchema {
  Value source;
  std::deque<Subschema> subschemas;  // the first is the root
  size_t memory_bytes_max = 0;
};

// Returns a text that is the same for values that JSON Schema calls equal, such as 1 and 1.0.
[[nodiscard]] std::string CanonicalForm(const Value& value, Budget* budget);
[[nodiscard]] long double NumberOf(const Value& number);
// Returns "/name", with the escapes of a JSON pointer.
[[nodiscard]] std::string PointerStep(std::string_view name);

}  // namespace keel::schema
