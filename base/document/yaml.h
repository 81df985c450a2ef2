// Reads YAML. A pure function; any thread may call it.
#pragma once

#include <string_view>
#include <vector>

#include "base/document/value.h"
#include "base/result.h"

namespace keel::document {

// Returns the documents of the text, or INVALID_ARGUMENT with the line. A value that is left out is
// null, with an empty as_string. Aliases may expand only in proportion to the size of the text,
// and their copies count for the limits.
[[nodiscard]] Result<std::vector<Value>> ParseYaml(std::string_view text, const JsonLimits& limits);

}  // namespace keel::document
