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

// Completes a claim with its task's body and error. If that has moved on, the claim has none.
Status ReadClaimedTask(const ReadView& view, ClaimResult* claim);

struct DueTasks {
  size_t count = 0;
  std::string last_entry;            // of these tasks
  uint64_t next_in_ms = UINT64_MAX;  // when the next one is due
};
struct DueSearch {
  std::string queue;
  std::string after_entry;  // may be empty
  size_t count_max = 0;
  uint64_t now_ms = 0;
};
// If a claim would be refused, `count_max` tasks count as due, so that their workers learn why.
[[nodiscard]] Result<DueTasks> FindDueTasks(const ReadView& view, const DueSearch& search);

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
