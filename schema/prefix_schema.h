// A schema for the keys under a prefix: the key in which it is stored, and the checks that keeld
// and keelctl share. Plain values and pure functions; any thread may use them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"
#include "schema/schema.h"
#include "schema/tree.h"

namespace keel::schema {

// A member reads a whole tree for each write to it.
inline constexpr size_t kTreeKeysMax = 10'000;
inline constexpr size_t kTreeBytesMax = size_t{2} << 20;

// The error for a schema that a member refuses begins with this, after "etcdserver: ".
inline constexpr std::string_view kInvalidSchema = "invalid schema";

struct SchemaTarget {
  enum class Scope : uint8_t {
    kValues,  // the value of each key is a JSON document
    kYaml,    // the value of each key is YAML, and each of its documents is checked
    kTree,    // all keys together are one document; see tree.h
  };

  // Reads the key of a schema: __keel/schemas/SCOPE/PREFIX, with the scope values, yaml or tree.
  [[nodiscard]] static Result<SchemaTarget> FromKey(std::string_view key);
  [[nodiscard]] std::string Key() const;
  [[nodiscard]] std::string_view ScopeName() const;
  // Returns 'the tree "app/"' or 'each value under "app/"'.
  [[nodiscard]] std::string Describe() const;

  Scope scope = Scope::kValues;
  std::string prefix;
};

// The errors are INVALID_ARGUMENT, and name the key, the place in its value and the rule.
struct PrefixSchema {
  struct Entry {
    std::string_view key;
    std::string_view value;
  };
  Status CheckValue(const Entry& entry, Budget* budget) const;
  // A tree without keys is valid, so that a config can be deleted.
  Status CheckTree(Keys keys, Budget* budget) const;

  SchemaTarget target;
  Schema schema;
};

// The error for a tree beyond the limits above.
Status TreeTooLarge(std::string_view prefix);
// The error for a key of a tree, or of a schema, that has a lease.
Status LeaseNotAllowed(std::string_view key);

}  // namespace keel::schema
