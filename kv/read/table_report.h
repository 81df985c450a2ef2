// Describes and verifies the tables of a view. The calls may block for the disk, and one thread at
// a time may use an object. The view must outlive it.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "kv/read/read_view.h"
#include "kv/table/table.h"

namespace keel::kv {

[[nodiscard]] Result<std::vector<Table>> ReadTables(const ReadView& view);

struct TableCounts {
  uint64_t rows = 0;
  // The rest is about a queue.
  uint64_t ready = 0;
  uint64_t later = 0;
  uint64_t dead = 0;
  uint64_t oldest_ms = 0;
};
[[nodiscard]] Result<TableCounts> CountTable(const ReadView& view, const Table& table,
                                             uint64_t now_ms);

// Checks that each row fits and has its entries, and then that each entry belongs to its row.
class TableVerifier {
 public:
  TableVerifier(const ReadView& view, Table table);

  // Handles at most one key, and returns the number of bytes that it has read. Requires !done().
  [[nodiscard]] Result<size_t> Step();
  [[nodiscard]] bool done() const { return cursor_ == nullptr; }

  struct Findings {
    uint64_t rows = 0;
    uint64_t entries = 0;
    std::vector<std::string> problems;
  };
  [[nodiscard]] const Findings& findings() const { return findings_; }

 private:
  [[nodiscard]] Result<size_t> CheckRow();
  [[nodiscard]] Result<size_t> CheckEntry(const TableIndex& index);
  void Report(std::string_view row_key, std::string_view problem);

  const ReadView& view_;
  Table table_;            // with its complete indexes only
  size_t next_index_ = 0;  // the cursor is in the one before it, or in the rows
  std::unique_ptr<KeyCursor> cursor_;
  std::string last_unique_;
  Findings findings_;
};

}  // namespace keel::kv
