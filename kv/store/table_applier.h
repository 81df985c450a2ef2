// Creates and drops tables and indexes, and builds and deletes indexes in bounded steps. It keeps
// the definitions in memory equal to their keys. It belongs to the apply role and lives for one
// command.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "kv/command/outcome.h"
#include "kv/store/pending_writes.h"
#include "kv/store/txn_keys.h"
#include "kv/table/tables.h"

namespace keel::kv {

// Reads the tables of a store that has no unwritten changes.
[[nodiscard]] Result<Tables> LoadTables(const KeyMap& keys);

class TableApplier {
 public:
  struct Parts {
    Tables* tables = nullptr;
    PendingWrites* pending = nullptr;
    const StoreState* state = nullptr;
    bool no_space = false;  // an alarm stops growth
    bool is_root = false;
  };
  explicit TableApplier(const Parts& parts) : parts_(parts), keys_(parts.pending, *parts.state) {}

  [[nodiscard]] Result<Outcome> Apply(const TableOp& op);
  // Lets all indexes of the table begin again, because its rows may have changed without them.
  Status Rebuild(Table table);

 private:
  [[nodiscard]] Result<Outcome> Create(const TableOp& op);
  [[nodiscard]] Result<Outcome> Drop(const TableOp& op);
  [[nodiscard]] bool OverlapsOther(const std::string& name) const;
  // Builds a part of the table's new indexes, and saves it.
  Status Build(Table table);
  Status BuildIndex(const Table& table, TableIndex* index);
  // Returns why the index fails, or an empty text.
  [[nodiscard]] Result<std::string> AddEntry(const Table& table, const TableIndex& index,
                                             const KeyValue& row);
  Status DropIndex(const TableIndex& index);
  Status DeleteEntries();
  Status Save(Table table);

  const Parts parts_;
  const TxnKeys keys_;  // without the changes of this command
  size_t spent_bytes_ = 0;
  std::map<std::string, std::string> unique_;  // the new values in unique indexes, and their rows
};

}  // namespace keel::kv
