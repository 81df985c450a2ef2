// Reads and writes the formats of config files. docs/guides/config.md has the rules.
//
// Errors are INVALID_ARGUMENT and name the line. Pure functions; any thread may call them.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/document/value.h"
#include "base/result.h"

namespace keel::ctl {

// A file may be larger and deeper than the value of one key.
inline constexpr document::JsonLimits kFileLimits = {.depth_max = 128, .values_max = 2'000'000};

[[nodiscard]] Result<document::Value> ParseToml(std::string_view text);
// Reads Java's format, in UTF-8. Returns a map of strings, with "/" for each dot of a name.
[[nodiscard]] Result<document::Value> ParseProperties(std::string_view text);

// Writes YAML that ParseYaml reads as the same value. Strings that are not UTF-8 become !!binary.
[[nodiscard]] std::string ToYaml(const document::Value& value);

}  // namespace keel::ctl
