#include "tools/keelctl/feed/sql_rows.h"

#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/document/value.h"
#include "base/text.h"
#include "keel/table_row.h"

namespace keel::ctl::feed {
namespace {

// An entry of PostgreSQL's indexes may have 2,704 bytes.
constexpr size_t kSqlIdBytesMax = 2000;
constexpr size_t kStatementBytes = size_t{4} << 20;

bool IsSqlText(std::string_view bytes) {
  return bytes.find('\0') == std::string_view::npos && !bytes.starts_with("\\x") && IsUtf8(bytes);
}

// Appends an element to the text of an array, which still lacks its last brace.
void AppendElement(std::string* array, std::optional<std::string_view> text) {
  if (array->size() > 1) array->push_back(',');
  if (!text.has_value()) return (void)array->append("NULL");
  array->push_back('"');
  for (const char c : *text) {
    if (c == '"' || c == '\\') array->push_back('\\');
    array->push_back(c);
  }
  array->push_back('"');
}

// In the encoding SQL_ASCII, jsonb takes é but not \u00e9, which Python writes by default.
std::string WithoutUnicodeEscapes(std::string_view json) {
  const auto parsed = document::ParseJson(json, {.values_max = json.size()});
  return parsed.ok() ? document::ToJson(*parsed) : std::string(json);
}

void AppendRow(const SqlRow& row, bool is_utf8, Postgres::Texts& arrays) {
  AppendElement(&arrays[0], row.id);
  AppendElement(&arrays[2], std::to_string(row.revision));
  if (row.is_unparsed || row.value.empty() || !IsSqlText(row.value)) {
    AppendElement(&arrays[1], std::nullopt);
    return AppendElement(&arrays[3], ToSqlText(row.value));
  }
  if (is_utf8 || row.value.find("\\u") == std::string_view::npos) {
    AppendElement(&arrays[1], row.value);
  } else {
    AppendElement(&arrays[1], WithoutUnicodeEscapes(row.value));
  }
  AppendElement(&arrays[3], std::nullopt);
}

Status MarkUnparsed(Postgres& database, std::span<SqlRow> rows) {
  const Status status =
      QueryWithRows(database, std::string("SELECT count(data) FROM ") + kNewRows, rows).status();
  if (status.code() != Code::kInvalidArgument) return status;
  if (rows.size() == 1) {
    rows[0].is_unparsed = true;
    return {};
  }
  KEEL_RETURN_IF_ERROR(MarkUnparsed(database, rows.first(rows.size() / 2)));
  return MarkUnparsed(database, rows.subspan(rows.size() / 2));
}

}  // namespace

std::string ToSqlText(std::string_view bytes) {
  return IsSqlText(bytes) ? std::string(bytes) : "\\x" + keel::Hex(bytes);
}

std::string ToSqlId(std::string_view key_part) {
  std::string id = ToSqlText(internal::KeyPartToId(key_part));
  if (id.size() <= kSqlIdBytesMax) return id;
  return "\\x" + keel::Hex(key_part.substr(0, 100)) + "..." + keel::Hex(Sha256Of(key_part));
}

Result<Postgres::Rows> QueryWithRows(Postgres& database, const std::string& sql,
                                     std::span<const SqlRow> rows) {
  Postgres::Rows all;
  while (!rows.empty()) {
    Postgres::Texts arrays(4, "{");
    for (size_t bytes = 0; !rows.empty() && bytes < kStatementBytes; rows = rows.subspan(1)) {
      AppendRow(rows[0], database.is_utf8(), arrays);
      bytes += sizeof(SqlRow) + rows[0].id.size() + rows[0].value.size();
    }
    for (std::string& array : arrays) array.push_back('}');
    KEEL_ASSIGN_OR_RETURN(Postgres::Rows part, database.Query(sql, arrays));
    for (Postgres::Texts& row : part) all.push_back(std::move(row));
  }
  return all;
}

Status TransactWithRows(Postgres& database, const std::vector<std::span<SqlRow>>& lists,
                        const std::function<Status()>& body) {
  const Status status = database.Transact(body);
  if (status.code() != Code::kInvalidArgument) return status;
  for (const std::span<SqlRow> rows : lists) KEEL_RETURN_IF_ERROR(MarkUnparsed(database, rows));
  return database.Transact(body);
}

}  // namespace keel::ctl::feed
