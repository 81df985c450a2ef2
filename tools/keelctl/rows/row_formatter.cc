#include "tools/keelctl/rows/row_formatter.h"

#include <algorithm>

#include "base/numbers.h"
#include "base/text.h"
#include "keel/table_row.h"
#include "tools/keelctl/rows/csv.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

// Returns the entry that the value needs in kTypesColumn, or "". Null is an empty cell, because SQL
// engines read that as NULL, and so is a missing field.
std::string_view TypeThatCellHides(std::string_view value) {
  if (value == "null") return "null";
  const bool may_be_nested = value.size() > 2 && value[0] == '"' &&
                             (value[1] == '{' || value[1] == '[' || value[1] == '\\');
  return may_be_nested && IsNestedJson(kv::JsonString(value).value_or("")) ? "string" : "";
}

// Takes JSON, and leaves out the space between its tokens, which may include line breaks.
std::string WithoutJsonSpace(std::string_view json) {
  std::string compact;
  for (size_t at = 0; at < json.size();) {
    size_t end = at + 1;
    if (json[at] == '"') {
      while (end < json.size() && json[end] != '"') end += json[end] == '\\' ? 2 : 1;
      ++end;
    }
    if (!IsSpace(json[at])) compact += json.substr(at, end - at);
    at = end;
  }
  return compact;
}

void AppendColumnName(std::string_view name, std::string* out) {
  *out += ',';
  if (!name.empty() && name.find_first_of(",\"\r\n") == std::string_view::npos) {
    *out += name;
  } else {
    AppendQuotedCell(name, out);
  }
}

}  // namespace

std::string RowFormatter::IdOf(const mvccpb::KeyValue& row) const {
  return internal::KeyPartToId(std::string_view(row.key()).substr(options_.table.size() + 1));
}

Status RowFormatter::Survey(const mvccpb::KeyValue& row) {
  const Result<kv::JsonFields> fields = kv::JsonFields::Parse(row.value());
  if (!fields.ok() || !IsUtf8(row.key()) || row.key().size() == options_.table.size() + 1) {
    return FailedPrecondition(
        "the key " + Quote(row.key()) + " cannot be written as a row, because " +
        (fields.ok() ? "its id is not text" : std::string(fields.status().message())) +
        ": correct it, or copy the plain keys with keelctl export");
  }
  const bool finds_columns = options_.format == RowFormat::kCsv && options_.fields.empty();
  for (const auto& [name, field] : fields->all()) {
    id_rank_ = std::max(id_rank_, RankIdColumn(name));
    if (!finds_columns) continue;
    seen_fields_.insert(name);
    needs_types_ =
        needs_types_ || (options_.is_for_import && !TypeThatCellHides(field.value).empty());
  }
  constexpr std::string_view kAdvice = ": choose some with --fields, or export JSON lines";
  if (seen_fields_.size() + 2 > kCsvColumnsMax)
    return FailedPrecondition("the rows have too many fields for CSV" + std::string(kAdvice));
  if (options_.is_for_import && seen_fields_.contains(kTypesColumn)) {
    return FailedPrecondition("CSV cannot hold all fields, because one is called " +
                              std::string(kTypesColumn).append(kAdvice));
  }
  return {};
}

std::string RowFormatter::Begin() {
  for (const std::string& name : options_.fields) {
    id_rank_ = std::max(id_rank_, RankIdColumn(name));
    if (seen_fields_.insert(name).second) columns_.push_back(name);
  }
  if (options_.fields.empty()) columns_.assign(seen_fields_.begin(), seen_fields_.end());
  id_column_ = std::string(id_rank_, '_') + options_.id_column;
  if (options_.format != RowFormat::kCsv) return "";
  std::string header = id_column_;
  for (const std::string& name : columns_) AppendColumnName(name, &header);
  if (needs_types_) AppendColumnName(kTypesColumn, &header);
  return header + "\n";
}

void RowFormatter::AppendCells(const kv::JsonFields& fields, std::string* out) const {
  std::string types;
  for (const std::string& name : columns_) {
    *out += ',';
    const auto field = fields.all().find(name);
    if (field == fields.all().end()) continue;
    const std::string_view value = field->second.value;
    if (value.front() == '"') {
      AppendQuotedCell(kv::JsonString(value).value_or(""), out);
    } else if (value.front() == '{' || value.front() == '[') {
      AppendQuotedCell(WithoutJsonSpace(value), out);
    } else if (value != "null") {
      *out += value;
    }
    if (const std::string_view type = needs_types_ ? TypeThatCellHides(value) : ""; !type.empty())
      types += (types.empty() ? "{" : ",") + kv::QuoteJson(name) + ":" + kv::QuoteJson(type);
  }
  if (needs_types_) *out += ',';
  if (!types.empty()) AppendQuotedCell(types + "}", out);
}

Status RowFormatter::Append(const mvccpb::KeyValue& row, std::string* out) const {
  const std::string id = IdOf(row);
  // Only the key of a number is padded; 007 is a text.
  const bool is_number = ParseNumber<int64_t>(id).has_value() && RowId(id).key_part() != id;
  if (options_.format == RowFormat::kCsv) {
    KEEL_ASSIGN_OR_RETURN(const kv::JsonFields fields, kv::JsonFields::Parse(row.value()));
    if (is_number) *out += id;
    if (!is_number) AppendQuotedCell(id, out);
    AppendCells(fields, out);
  } else {
    const std::string object = WithoutJsonSpace(row.value());
    out->append("{\"").append(id_column_).append("\":").append(is_number ? id : kv::QuoteJson(id));
    out->append(object == "{}" ? "" : ",").append(object, 1);
  }
  *out += '\n';
  return {};
}

}  // namespace keel::ctl
