// Schemas are ordinary keys under one prefix, so backups, copies and the history include them.
// The store notes when they change, and schema/prefix_schema.h reads them.
#pragma once

#include <string_view>

namespace keel {

inline constexpr std::string_view kSchemaPrefix = "__keel/schemas/";

}  // namespace keel
