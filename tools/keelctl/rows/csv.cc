#include "tools/keelctl/rows/csv.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/checksum.h"
#include "base/document/value.h"
#include "base/text.h"
#include "kv/table/sortable_time.h"
#include "tools/keelctl/rows/row_file.h"

namespace keel::ctl {
namespace {

// Reads one record, whose first line the reader has just read.
class CsvRecordParser {
 public:
  explicit CsvRecordParser(LineReader* lines) : lines_(*lines) { TakeLine(); }

  Result<CsvRecord> Parse() {
    const LineReader::Position after_first_line = lines_.position();
    record_.line = after_first_line.lines;
    const uint64_t first_digest = record_.digest;
    while (!lines_.is_cut()) {
      KEEL_ASSIGN_OR_RETURN(const bool is_valid,
                            rest_.starts_with('"') ? TakeQuoted() : TakeBare());
      if (!is_valid) {
        KEEL_RETURN_IF_ERROR(lines_.Seek(after_first_line));
        return CsvRecord{.line = record_.line,
                         .digest = first_digest,
                         .error =
                             "a quoted cell does not end before a comma or a line break; "
                             "write a quote within it twice"};
      }
      if (rest_.empty()) break;
      rest_.remove_prefix(1);
      if (record_.cells.size() < kCsvColumnsMax) continue;
      record_.error = "it has more than " + std::to_string(kCsvColumnsMax) + " cells";
      record_.cells.clear();
    }
    if (size_bytes_ > kRowTextBytesMax) record_.error = "a row has at most 1 MiB";
    return std::move(record_);
  }

 private:
  void TakeLine() {
    rest_ = lines_.line();
    size_bytes_ += rest_.size() + 1;
    record_.digest = Checksum(Trim(rest_), record_.digest);
    if (!IsUtf8(rest_)) record_.error = "it is not UTF-8: convert the file, for example with iconv";
  }

  Result<bool> TakeBare() {
    std::string_view text = rest_.substr(0, rest_.find(','));
    rest_.remove_prefix(text.size());
    if (rest_.empty() && text.ends_with('\r')) text.remove_suffix(1);
    record_.cells.push_back({.text = std::string(text)});
    return true;
  }

  Result<bool> TakeQuoted() {
    std::string& text = record_.cells.emplace_back(CsvCell{.is_quoted = true}).text;
    rest_.remove_prefix(1);
    while (true) {
      if (size_bytes_ > kRowTextBytesMax) text.clear();  // only the record's end matters now
      const size_t quote = rest_.find('"');
      text += rest_.substr(0, quote);
      if (quote == std::string_view::npos) {
        KEEL_ASSIGN_OR_RETURN(const bool has_line, lines_.Next());
        if (!has_line) return false;
        text += '\n';
        TakeLine();
        continue;
      }
      rest_.remove_prefix(quote + 1);
      if (!rest_.starts_with('"')) break;
      text += '"';
      rest_.remove_prefix(1);
    }
    if (rest_ == "\r") rest_ = {};
    return rest_.empty() || rest_.front() == ',';
  }

  LineReader& lines_;
  CsvRecord record_;
  std::string_view rest_;  // of the line
  size_t size_bytes_ = 0;
};

std::string CellAsString(std::string text) {
  return document::ToJson(document::Value::String(std::move(text)));
}

std::optional<std::string> CellAsBoolean(const std::string& text) {
  const std::string word = LowerCase(text);
  if (word == "t" || word == "true" || word == "1") return "true";
  if (word == "f" || word == "false" || word == "0") return "false";
  return std::nullopt;
}

// Turns a timestamp of SQL into the form of RFC 3339, which the libraries read.
std::optional<std::string> CellAsTime(std::string text) {
  constexpr std::string_view kShortest = "2024-05-06 07:00:00";
  if (text.size() < kShortest.size() || text[kShortest.rfind(':')] != ':') return std::nullopt;
  if (char& separator = text[kShortest.find(' ')]; separator == ' ') separator = 'T';
  const size_t offset = text.find_first_of("Z+-", kShortest.size());
  if (offset == std::string::npos) {
    text += 'Z';
  } else if (text.size() - offset == std::string_view("+02").size()) {
    text += ":00";
  }
  if (!kv::ToSortableTime(text).has_value()) return std::nullopt;
  return CellAsString(std::move(text));
}

}  // namespace

void AppendQuotedCell(std::string_view text, std::string* out) {
  *out += '"';
  for (size_t quote = 0; (quote = text.find('"')) != std::string_view::npos;) {
    out->append(text.substr(0, quote + 1)).append("\"");
    text.remove_prefix(quote + 1);
  }
  out->append(text).append("\"");
}

Result<std::optional<CsvRecord>> ReadCsvRecord(LineReader* lines) {
  KEEL_ASSIGN_OR_RETURN(const bool has_line, lines->Next());
  if (!has_line) return std::optional<CsvRecord>();
  KEEL_ASSIGN_OR_RETURN(CsvRecord record, CsvRecordParser(lines).Parse());
  return std::optional(std::move(record));
}

std::optional<CellType> ParseCellType(std::string_view name) {
  constexpr std::array<std::pair<std::string_view, CellType>, 5> kTypes = {
      {{"string", CellType::kString},
       {"number", CellType::kNumber},
       {"boolean", CellType::kBoolean},
       {"time", CellType::kTime},
       {"json", CellType::kJson}}};
  for (const auto& [known, type] : kTypes) {
    if (known == name) return type;
  }
  return std::nullopt;
}

std::optional<std::string> CellToJson(const CsvCell& cell, CellType type) {
  const std::string& text = cell.text;
  switch (type) {
    case CellType::kByCell:
      return (cell.is_quoted ? IsNestedJson(text) : IsExactJson(text)) ? text : CellAsString(text);
    case CellType::kString:
      return CellAsString(text);
    case CellType::kBoolean:
      return CellAsBoolean(text);
    case CellType::kTime:
      return CellAsTime(text);
    case CellType::kNumber:
      if (text.find_first_of("-0123456789") != 0) return std::nullopt;
      break;
    case CellType::kJson:
      break;
  }
  return IsExactJson(Trim(text)) ? std::optional(std::string(Trim(text))) : std::nullopt;
}

}  // namespace keel::ctl
