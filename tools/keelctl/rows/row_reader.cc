#include "tools/keelctl/rows/row_reader.h"

#include <set>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/text.h"
#include "kv/table/json.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

size_t RowReader::RankColumn(const std::string& name) const {
  if (!options_.id_column.has_value()) return RankIdColumn(name);
  return !name.empty() && name == *options_.id_column ? 1 : 0;
}

// ---- CSV ----

Status RowReader::ReadHeader() {
  KEEL_ASSIGN_OR_RETURN(const std::optional<CsvRecord> header, ReadCsvRecord(&lines_));
  if (!header.has_value()) return InvalidArgument("the file is empty: CSV needs a header");
  if (!header->error.empty()) return InvalidArgument("line 1 is no header: " + header->error);
  // Such files would become rows with nonsense for names.
  const CsvCell& first = header->cells.at(0);
  if (header->cells.size() == 1 && first.text.find_first_of(";\t") != std::string::npos)
    return InvalidArgument(
        "line 1 has semicolons or tabs, but no comma: save the file with commas");
  if (!first.is_quoted && IsExactJson(first.text) && kv::JsonInteger(first.text).has_value())
    return InvalidArgument("line 1 begins with a number, but must name the columns: add a header");
  std::set<std::string> names;
  size_t id_rank = 0;
  for (const CsvCell& cell : header->cells) {
    if (!names.insert(cell.text).second) {
      return InvalidArgument("line 1 must name the columns, but it has " + Quote(cell.text) +
                             " twice");
    }
    if (!cell.is_quoted && cell.text.find('\r') != std::string::npos)
      return InvalidArgument("the lines end with CR alone: save the file with LF or CRLF");
    if (cell.text == kTypesColumn) types_at_ = columns_.size();
    if (const size_t rank = RankColumn(cell.text); rank > id_rank) {
      id_rank = rank;
      id_at_ = columns_.size();
    }
    const auto declared = options_.types.find(cell.text);
    Column& column = columns_.emplace_back(Column{cell.text, kv::QuoteJson(cell.text)});
    column.is_declared = declared != options_.types.end();
    if (column.is_declared) column.type = declared->second;
  }
  for (const auto& [name, type] : options_.types) {
    if (!names.contains(name)) return InvalidArgument("--type names no column: " + Quote(name));
  }
  if (!options_.id_column.value_or("").empty() && !id_at_.has_value())
    return InvalidArgument("--id-column names no column: " + Quote(*options_.id_column));
  return {};
}

Result<std::optional<CsvRecord>> RowReader::NextRecord() {
  while (true) {
    KEEL_ASSIGN_OR_RETURN(std::optional<CsvRecord> record, ReadCsvRecord(&lines_));
    if (!record.has_value() || !record->error.empty()) return record;
    const size_t count = record->cells.size();
    if (count == columns_.size()) return record;
    if (count == 1 && record->cells[0].is_missing()) continue;
    record->error = "it has " + std::to_string(count) + " cells, but the header has " +
                    std::to_string(columns_.size());
    if (lines_.position().lines != record->line)
      record->error += "; it ends on line " + std::to_string(lines_.position().lines);
    return record;
  }
}

void RowReader::SurveyRecord(const CsvRecord& record) {
  for (size_t i = 0; i < columns_.size(); ++i) {
    const CsvCell& cell = record.cells[i];
    Column& column = columns_[i];
    if (cell.is_missing()) continue;
    column.has_only_t_and_f &= !cell.is_quoted && (cell.text == "t" || cell.text == "f");
    if (cell.is_quoted ? IsNestedJson(cell.text) : IsExactJson(cell.text)) {
      column.has_json = true;
    } else if (!cell.is_quoted && column.first_text_line == 0) {
      column.first_text_line = record.line;
    }
  }
}

// An export quotes all strings. So text without quotes comes from a program that does not, whose
// columns each have one type.
Result<std::vector<std::string>> RowReader::Begin(const std::function<void()>& on_row) {
  std::vector<std::string> notes;
  if (options_.format != RowFormat::kCsv) return notes;
  KEEL_RETURN_IF_ERROR(ReadHeader());
  const LineReader::Position first_row = lines_.position();
  while (true) {
    KEEL_ASSIGN_OR_RETURN(const std::optional<CsvRecord> record, NextRecord());
    if (!record.has_value()) break;
    if (record->error.empty()) SurveyRecord(*record);
    on_row();
  }
  for (size_t i = 0; i < columns_.size(); ++i) {
    Column& column = columns_[i];
    if (column.is_declared || column.first_text_line == 0 || i == id_at_) continue;
    column.type = column.has_only_t_and_f ? CellType::kBoolean : CellType::kString;
    if (!column.has_only_t_and_f && !column.has_json) continue;
    notes.push_back("The column " + Quote(column.name) + " is read as " +
                    (column.has_only_t_and_f ? "booleans, because it has only t and f"
                                             : "strings, because it has text on line " +
                                                   std::to_string(column.first_text_line)) +
                    ". --type can change that.");
  }
  KEEL_RETURN_IF_ERROR(lines_.Seek(first_row));
  return notes;
}

Status RowReader::ConvertRecord(const CsvRecord& record, FileRow* row) const {
  kv::JsonFields hidden_types;
  if (types_at_.has_value() && !record.cells[*types_at_].text.empty()) {
    Result<kv::JsonFields> parsed = kv::JsonFields::Parse(record.cells[*types_at_].text);
    if (!parsed.ok()) return parsed.status().WithContext(std::string(kTypesColumn));
    hidden_types = *std::move(parsed);
  }
  if (id_at_.has_value()) row->id = record.cells[*id_at_].text;
  row->value = "{";
  for (size_t i = 0; i < columns_.size(); ++i) {
    if (i == id_at_ || i == types_at_) continue;
    const CsvCell& cell = record.cells[i];
    const Column& column = columns_[i];
    const std::string_view hidden = hidden_types.Get(column.name);
    const CellType type =
        !column.is_declared && hidden == "\"string\"" ? CellType::kString : column.type;
    // Some programs quote all cells, also the empty ones.
    const bool is_empty = type == CellType::kByCell || type == CellType::kString
                              ? cell.is_missing()
                              : cell.text.empty();
    if (is_empty && hidden != "\"null\"") continue;
    const std::optional<std::string> json = is_empty ? "null" : CellToJson(cell, type);
    if (!json.has_value()) {
      return InvalidArgument("the column " + Quote(column.name) + " has " + QuoteValue(cell.text) +
                             ", which does not fit its --type");
    }
    row->value.append(row->value.size() > 1 ? "," : "").append(column.json_name);
    row->value.append(":").append(*json);
  }
  row->value += '}';
  return {};
}

// ---- JSON lines ----

Status RowReader::ConvertJsonLine(FileRow* row) const {
  if (lines_.is_cut()) return InvalidArgument("a row has at most 1 MiB");
  // The id is one more field than a row may have.
  KEEL_ASSIGN_OR_RETURN(kv::JsonFields fields, kv::JsonFields::Parse(lines_.line(), 1'001));
  const std::string* id_name = nullptr;
  for (const auto& [name, field] : fields.all()) {
    if (RankColumn(name) > (id_name == nullptr ? 0 : RankColumn(*id_name))) id_name = &name;
  }
  if (!options_.id_column.value_or("").empty()) row->id = "";
  if (id_name != nullptr) {
    const std::string_view id = fields.Get(*id_name);
    row->id = id == "null" ? "" : kv::JsonString(id).value_or(std::string(id));
    if (id != "null" && id.front() != '"' && id.find_first_not_of("-0123456789") != id.npos)
      return InvalidArgument("the id " + QuoteValue(id) + " is neither an integer nor a string");
    fields.Remove(*id_name);
  }
  row->value = fields.ToJson();
  return {};
}

Result<std::optional<FileRow>> RowReader::Next() {
  FileRow row;
  if (options_.format == RowFormat::kCsv) {
    KEEL_ASSIGN_OR_RETURN(const std::optional<CsvRecord> record, NextRecord());
    if (!record.has_value()) return std::optional<FileRow>();
    row = {.line = record->line, .digest = record->digest, .error = record->error};
    if (row.error.empty()) row.error = ConvertRecord(*record, &row).message();
    return std::optional(std::move(row));
  }
  do {
    KEEL_ASSIGN_OR_RETURN(const bool has_line, lines_.Next());
    if (!has_line) return std::optional<FileRow>();
  } while (Trim(lines_.line()).empty() && !lines_.is_cut());
  row = {.line = lines_.position().lines, .digest = Checksum(Trim(lines_.line()))};
  row.error = ConvertJsonLine(&row).message();
  return std::optional(std::move(row));
}

}  // namespace keel::ctl
