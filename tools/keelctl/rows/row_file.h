// The rules that the readers and the writers of files with rows share. docs/reference/tables.md
// describes these files. Any thread may call the functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"
#include "tools/keelctl/cli/flags.h"

namespace keel::ctl {

enum class RowFormat : uint8_t { kCsv, kJsonLines };
inline constexpr Flag kRowFormatFlag = {
    "format", 0, FlagKind::kText, "",
    "csv or jsonl (default: by the file's extension; jsonl for standard input and output)"};
// Takes the format from the flag, or else from the path, which is "-" for a standard stream.
[[nodiscard]] Result<RowFormat> ChooseRowFormat(const FlagValues& flags, const std::string& path);

// A call in the middle of long work gets at least this time, so that it outlasts an election.
inline constexpr uint64_t kBulkTimeoutUs = 30'000'000;

// PostgreSQL allows no more columns.
inline constexpr size_t kCsvColumnsMax = 1'600;
// This column names the cells of a row that would otherwise be read as another type, in a JSON
// object such as {"coupon":"null","note":"string"}.
inline constexpr std::string_view kTypesColumn = "_keel_types";

// The ids are in the column `id`. If a field has that name, they are in `_id`, and so on. Returns 1
// for `id` in any case, 2 for `_id` and so on, and 0 for other names. The highest rank has the ids.
[[nodiscard]] size_t RankIdColumn(std::string_view name);

// Returns whether the text is one JSON value, without space around it.
[[nodiscard]] bool IsExactJson(std::string_view text);
// Returns whether the text is a JSON object or list, without space around it.
[[nodiscard]] bool IsNestedJson(std::string_view text);

// Returns the error of the last system call, after these words.
[[nodiscard]] Status LastFileError(const std::string& words);
Status WriteWhole(int descriptor, std::string_view bytes);

}  // namespace keel::ctl
