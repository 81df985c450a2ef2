// JSON Schema, drafts 4 to 2020-12, for schemas and values from untrusted clients.
//
// Patterns use RE2, which never backtracks; references stay inside the schema; and every check has
// a budget of work. Keywords that Keel cannot enforce are refused, not ignored.
// docs/guides/config.md lists the limits. A Schema is immutable; any thread may use it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "schema/value.h"

namespace keel::schema {

inline constexpr size_t kSchemaBytesMax = size_t{256} << 10;

// The work that checks may still do. A step takes some tens of nanoseconds.
class Budget {
 public:
  // Returns false if the budget is used up.
  bool Spend(size_t steps) {
    steps_left_ -= static_cast<int64_t>(steps);
    return !is_used_up();
  }
  [[nodiscard]] bool is_used_up() const { return steps_left_ < 0; }

 private:
  int64_t steps_left_ = 10'000'000;
};

// It never quotes the value, which may be a secret.
struct Violation {
  std::vector<std::string> path;  // the names and indexes that lead to the wrong value
  std::string rule;               // "#/properties/port/maximum"
  std::string problem;            // "must be at most 65535"
};

struct CompiledSchema;

class Schema {
 public:
  // Returns INVALID_ARGUMENT with the place of the mistake.
  [[nodiscard]] static Result<Schema> Compile(std::string_view json, Budget* budget);

  // Returns the first violation, if there is one. A check that uses up the budget is one too.
  [[nodiscard]] std::optional<Violation> Check(const Value& value, Budget* budget) const;
  // Gives each key of a tree (tree.h) one type, so that Check sees an ordinary document. A value
  // becomes a string if a `type`, `enum` or `const` accepts only the string, and none only the
  // JSON.
  [[nodiscard]] Value ChooseTypes(Value tree, Budget* budget) const;

  // A name that the schema uses as a keyword, but that is none. The standard says to ignore it.
  struct UnknownKeyword {
    std::string location;  // "#/properties/port"
    std::string name;
  };
  [[nodiscard]] std::vector<UnknownKeyword> FindUnknownKeywords() const;
  [[nodiscard]] static std::vector<std::string_view> ListKeywords();
  [[nodiscard]] bool has_rules() const;

  // Estimates the memory that the schema may take. Patterns grow while they are used.
  [[nodiscard]] size_t memory_bytes_max() const;

 private:
  std::shared_ptr<const CompiledSchema> compiled_;
};

}  // namespace keel::schema
