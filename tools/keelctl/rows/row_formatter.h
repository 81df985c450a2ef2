// Turns stored rows into CSV or JSON lines, from which RowReader makes the same rows again.
//
// The columns depend on all rows, so the caller passes each row twice: first to Survey(), and after
// Begin() to Append(). The memory does not grow with their number. One thread may use it.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/mvccpb/kv.pb.h"
#include "base/result.h"
#include "kv/table/json.h"
#include "tools/keelctl/rows/row_file.h"

namespace keel::ctl {

class RowFormatter {
 public:
  struct Options {
    std::string table;
    RowFormat format = RowFormat::kCsv;
    std::vector<std::string> fields = {};  // if set, CSV has just these columns after the id
    std::string id_column = "id";
    bool is_for_import = true;  // CSV gets the column kTypesColumn if a row needs it
  };
  explicit RowFormatter(Options options) : options_(std::move(options)) {}

  // Fails if such a file cannot hold the row.
  Status Survey(const mvccpb::KeyValue& row);
  // Returns the beginning of the file.
  [[nodiscard]] std::string Begin();
  Status Append(const mvccpb::KeyValue& row, std::string* out) const;

 private:
  [[nodiscard]] std::string IdOf(const mvccpb::KeyValue& row) const;
  void AppendCells(const kv::JsonFields& fields, std::string* out) const;

  const Options options_;
  std::set<std::string, std::less<>> seen_fields_;
  size_t id_rank_ = 0;  // the highest of any field
  bool needs_types_ = false;
  // Begin() sets these two.
  std::string id_column_;
  std::vector<std::string> columns_;
};

}  // namespace keel::ctl
