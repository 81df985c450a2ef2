// Reads YAML, also from untrusted clients. A pure function; any thread may call it.
#pragma once

#include <string_view>
#include <vector>

#include "base/result.h"
#include "schema/schema.h"
#include "schema/value.h"

namespace keel::schema {

// Returns the documents of the text, or INVALID_ARGUMENT with the line. A value that is left out is
// null, with an empty as_string. The copies that aliases make count for the limits, and for the
// budget if there is one.
[[nodiscard]] Result<std::vector<Value>> ParseYaml(std::string_view text, const JsonLimits& limits,
                                                   Budget* budget = nullptr);

}  // namespace keel::schema
