// Reads YAML, also from untrusted clients. A pure function; any thread may call it.
#pragma once

#include <string_view>
#include <vector>

#include "base/result.h"
#include "schema/schema.h"
#include "schema/value.h"

namespace keel::schema {

struct YamlOptions {
  // The copies that aliases make count for these two. The budget may be null.
  JsonLimits limits;
  Budget* budget = nullptr;
  // Numbers that JSON cannot spell, such as 0x10 and +5, are converted. Otherwise they are strings.
  bool converts_numbers = false;
};

// Returns the documents of the text, or INVALID_ARGUMENT with the line. A value that is left out is
// null, with an empty as_string. Aliases may expand only in proportion to the size of the text.
[[nodiscard]] Result<std::vector<Value>> ParseYaml(std::string_view text,
                                                   const YamlOptions& options);

}  // namespace keel::schema
