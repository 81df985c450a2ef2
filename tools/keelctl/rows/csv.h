// Reads and writes the cells of CSV, as in RFC 4180, and turns them into JSON values. Any thread
// may call these functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "tools/keelctl/rows/line_reader.h"

namespace keel::ctl {

void AppendQuotedCell(std::string_view text, std::string* out);

struct CsvCell {
  std::string text;
  bool is_quoted = false;

  [[nodiscard]] bool is_missing() const { return text.empty() && !is_quoted; }
};

struct CsvRecord {
  uint64_t line = 0;    // on which it begins
  uint64_t digest = 0;  // of its text
  std::vector<CsvCell> cells;
  std::string error;  // if set, the cells are meaningless
};

// Returns nothing at the end. If the quotes of a record are wrong, it consists of its first line
// only, so that one mistake does not swallow the next records. The reader must be able to seek.
[[nodiscard]] Result<std::optional<CsvRecord>> ReadCsvRecord(LineReader* lines);

// With kByCell, a cell without quotes is JSON, and one with quotes is an object, a list or a
// string.
enum class CellType : uint8_t { kByCell, kString, kNumber, kBoolean, kTime, kJson };
// Takes the name of a type, as in --type.
[[nodiscard]] std::optional<CellType> ParseCellType(std::string_view name);
// Returns the JSON for a cell that is not empty, or nothing if it does not have this type.
[[nodiscard]] std::optional<std::string> CellToJson(const CsvCell& cell, CellType type);

}  // namespace keel::ctl
