// Turns Keel's rows into the columns of a SQL table (docs/reference/feed.md), and passes them to
// statements. Plain values; one thread.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "tools/keelctl/feed/postgres.h"

namespace keel::ctl::feed {

// Different bytes give different texts, and the bytes can be read back.
[[nodiscard]] std::string ToSqlText(std::string_view bytes);
// Different rows of a table get different ids, which are short enough for an index.
[[nodiscard]] std::string ToSqlId(std::string_view key_part);

struct SqlRow {
  std::string id;
  int64_t revision = 0;
  std::string_view value;    // borrowed; empty for a deleted row
  bool is_unparsed = false;  // jsonb has refused the value
};

inline constexpr const char* kRowColumns = "id, data, revision, unparsed";
inline constexpr const char* kRowColumnTypes =
    "id text NOT NULL, data jsonb, revision bigint NOT NULL, unparsed text";
// In the statement of QueryWithRows, this stands for a table `n` with the rows.
inline constexpr const char* kNewRows =
    "(SELECT id, data::jsonb AS data, revision, unparsed FROM unnest($1::text[], $2::text[], "
    "$3::bigint[], $4::text[]) AS u (id, data, revision, unparsed)) AS n";

// Runs the statement for a few megabytes of rows at a time, and returns all its results.
[[nodiscard]] Result<Postgres::Rows> QueryWithRows(Postgres& database, const std::string& sql,
                                                   std::span<const SqlRow> rows);
// Runs a transaction that writes these lists of rows. If the database refuses a value, it marks
// such rows as unparsed, and runs the transaction again.
Status TransactWithRows(Postgres& database, const std::vector<std::span<SqlRow>>& lists,
                        const std::function<Status()>& body);

}  // namespace keel::ctl::feed
