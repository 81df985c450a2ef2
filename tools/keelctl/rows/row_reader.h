// Reads the rows of a file of CSV or JSON lines, with bounded memory. One thread may use it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/result.h"
#include "tools/keelctl/rows/csv.h"
#include "tools/keelctl/rows/line_reader.h"
#include "tools/keelctl/rows/row_file.h"

namespace keel::ctl {

struct FileRow {
  uint64_t line = 0;
  uint64_t digest = 0;  // of its text in the file
  // The text form of the id. It is empty if the row has the column but no id in it.
  std::optional<std::string> id = {};
  std::string value = {};  // a JSON object
  std::string error = {};  // why the row is refused
};

class RowReader {
 public:
  struct Options {
    RowFormat format = RowFormat::kCsv;
    std::optional<std::string> id_column = {};  // nothing: by RankIdColumn(); empty: there is none
    std::map<std::string, CellType> types = {};
  };
  // For CSV, `lines` must be able to seek.
  RowReader(LineReader* lines, Options options) : lines_(*lines), options_(std::move(options)) {}

  // Reads CSV once to find the types of its columns, and calls `on_row` meanwhile. Returns notes on
  // the types that may surprise.
  [[nodiscard]] Result<std::vector<std::string>> Begin(const std::function<void()>& on_row);
  // Returns nothing at the end.
  [[nodiscard]] Result<std::optional<FileRow>> Next();

 private:
  struct Column {
    std::string name;
    std::string json_name;
    CellType type = CellType::kByCell;
    bool is_declared = false;
    // These describe the cells.
    uint64_t first_text_line = 0;  // of one that has no quotes and is no JSON
    bool has_json = false;         // that is no string
    bool has_only_t_and_f = true;
  };

  [[nodiscard]] size_t RankColumn(const std::string& name) const;
  Status ReadHeader();
  // Skips empty lines, and checks the number of cells.
  [[nodiscard]] Result<std::optional<CsvRecord>> NextRecord();
  void SurveyRecord(const CsvRecord& record);
  Status ConvertRecord(const CsvRecord& record, FileRow* row) const;
  Status ConvertJsonLine(FileRow* row) const;

  LineReader& lines_;
  const Options options_;
  std::vector<Column> columns_;
  std::optional<size_t> id_at_;
  std::optional<size_t> types_at_;
};

}  // namespace keel::ctl
