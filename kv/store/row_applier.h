// Plans the operations of a transaction on rows and tasks, and then the index entries of all rows
// that the command puts, whoever has planned them. docs/design/tables.md shows the steps.
//
// A refusal goes into the plan, and the results are then meaningless. The object belongs to the
// apply role and lives for one command.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "kv/store/write_plan.h"
#include "kv/table/query_reader.h"
#include "kv/table/tables.h"

namespace keel::kv {

class RowApplier {
 public:
  struct Parts {
    const Tables* tables = nullptr;
    WritePlan* plan = nullptr;
    PendingWrites* pending = nullptr;  // null in a preview
    uint64_t now_ms = 0;
  };
  explicit RowApplier(const Parts& parts) : parts_(parts), plan_(*parts.plan) {}

  [[nodiscard]] Result<OpResult> Plan(const InsertOp& op);
  [[nodiscard]] Result<OpResult> Plan(const UpdateOp& op);
  [[nodiscard]] Result<OpResult> Plan(const QueryOp& op);
  [[nodiscard]] Result<OpResult> Plan(const ClaimOp& op);
  [[nodiscard]] Result<OpResult> Plan(const SettleOp& op);
  // These two plan a query in parts. The second requires that the reader is not done.
  [[nodiscard]] Result<std::unique_ptr<QueryReader>> BeginQuery(const QueryOp& op);
  Status StepQuery(const QueryOp& op, QueryReader* reader);
  // Returns whether a query has lacked the digest that it should check.
  [[nodiscard]] bool has_conflict() const { return has_conflict_; }
  [[nodiscard]] OwnInserts& inserts() { return inserts_; }
  // Returns the size of the rows in these results.
  [[nodiscard]] uint64_t reply_bytes() const { return reply_bytes_; }

  // Follows all operations. It raises the counters to the numbers of the rows that are put.
  Status PlanCounters();
  // Follows PlanCounters. It refuses rows that do not fit, and duplicates.
  Status PlanEntries();
  // Requires that the plan has not failed.
  Status WriteEntries();

 private:
  struct NewEntry {
    size_t unique_bytes = 0;
    const Table* table = nullptr;
    const TableIndex* index = nullptr;
  };

  // Returns whether there is a refusal.
  bool Refuse(const MaybeRefusal& refusal, std::string_view key);
  // These two return null or nothing after a refusal.
  [[nodiscard]] const Table* FindTable(const std::string& name, bool is_queue);
  [[nodiscard]] std::optional<JsonFields> ParseRow(const Table& table, const KeyValueView& row);
  [[nodiscard]] Result<std::optional<KeyValue>> Read(const std::string& key);
  void Rewrite(const KeyValue& row, std::string value);

  void NoteWrittenNumbers();
  [[nodiscard]] Result<uint64_t> TakeNumber(const Table& table);
  [[nodiscard]] Result<uint64_t> FindHighestNumber(const Table& table, uint64_t last);
  [[nodiscard]] std::string MakeValue(const InsertOp& op, const std::string& key);
  [[nodiscard]] Result<std::optional<ClaimResult>> Claim(const Table& queue, const ClaimOp& op,
                                                         const std::string& key);

  void PlanProvisionalEntries();
  Status FindStoredEntries();
  Status FindStoredEntriesOf(const std::string& key);
  Status PlanEntriesOf(const Table& table, const PutOp& put);
  Status CheckUnique(const std::string& key, const NewEntry& entry);

  const Parts parts_;
  WritePlan& plan_;
  OwnInserts inserts_;
  // The highest number that the first `noted_changes_` changes put into each table, by its name.
  std::map<std::string, uint64_t> written_numbers_;
  size_t noted_changes_ = 0;
  // Queries need entries for the rows of the first `provisional_changes_` changes.
  std::map<std::string_view, std::vector<std::string>> provisional_;
  size_t provisional_changes_ = 0;
  // A count needs these entries too, and the stored ones of the first `searched_changes_` changes.
  std::set<std::string> own_entries_;
  size_t searched_changes_ = 0;
  std::set<std::string> searched_rows_;
  KeySet deleted_ranges_;                          // their rows are too many to search
  std::map<std::string, std::string> old_values_;  // saves a second read of a row
  std::map<std::string, NewEntry> added_;
  std::set<std::string, std::less<>> removed_;
  std::set<std::pair<std::string, Revision>> ended_;  // tasks with their claims
  uint64_t reply_bytes_ = 0;
  bool has_conflict_ = false;
};

}  // namespace keel::kv
