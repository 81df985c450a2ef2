// Runs the steps of a transaction on a view, to answer its queries, and writes nothing
// (docs/design/transactions.md).
//
// It works in small parts, like a TxnReader, and borrows the view. One thread at a time may use it.
#pragma once

#include <cstdint>
#include <memory>

#include "kv/read/read_view.h"
#include "kv/store/operation_applier.h"

namespace keel::kv {

class Preview {
 public:
  // Requires that ValidateTxn accepts the steps. They may read as much as a command with this
  // budget.
  Preview(const ReadView& view, TxnOp txn, uint64_t budget_bytes);

  // Plans one write, or reads one row. Returns the cost of that in bytes. Requires !done().
  [[nodiscard]] Result<size_t> Step();
  [[nodiscard]] bool done() const { return done_; }
  [[nodiscard]] static bool awaits_disk() { return false; }
  // Requires done().
  [[nodiscard]] Outcome TakeOutcome();
  [[nodiscard]] size_t held_bytes() const { return applier_.plan().spent_bytes(); }

 private:
  Status LoadTables();
  Status PlanNext();

  const ReadView& view_;
  TxnOp txn_;
  StoreState state_;
  Tables tables_;  // only those that the steps name
  OperationApplier applier_;
  std::unique_ptr<QueryReader> query_;
  TxnResult result_{.succeeded = true, .results = {}};
  bool has_begun_ = false;
  bool done_ = false;
};

}  // namespace keel::kv
