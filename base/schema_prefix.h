// Schemas and tables are ordinary keys under these prefixes, so backups, copies and the history
// include them. schema/prefix_schema.h reads the schemas, and kv/table/table.h the tables.
#pragma once

#include <string_view>

namespace keel {

inline constexpr std::string_view kSchemaPrefix = "__keel/schemas/";
// The definitions of tables and their index entries. Only the server writes these keys.
inline constexpr std::string_view kTablesPrefix = "__keel/tables/";
inline constexpr std::string_view kCountersPrefix = "__keel/counters/";

}  // namespace keel
