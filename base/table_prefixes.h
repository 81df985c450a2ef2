// The definitions, indexes and counters of tables (kv/table/table.h) are ordinary keys under these
// prefixes, so backups, copies and the history include them.
#pragma once

#include <string_view>

namespace keel {

// The definitions of tables and their index entries. Only the server writes these keys.
inline constexpr std::string_view kTablesPrefix = "__keel/tables/";
inline constexpr std::string_view kCountersPrefix = "__keel/counters/";

}  // namespace keel
