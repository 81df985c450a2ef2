// Applies the operations on keys to one batch: puts, delete ranges and transactions, with etcd's
// order of checks.
//
// All checks come before the first change, so a refused command has no effect. All compares,
// including nested ones, are evaluated before any operation. The object belongs to the apply role
// and lives for one command.
#pragma once

#include <optional>
#include <variant>
#include <vector>

#include "base/result.h"
#include "kv/lease/lease_table.h"
#include "kv/mvcc/command.h"
#include "kv/mvcc/operation_counts.h"
#include "kv/mvcc/outcome.h"
#include "kv/mvcc/pending_writes.h"
#include "kv/mvcc/read_view.h"

namespace keel::kv {

class OperationApplier {
 public:
  struct Parts {
    PendingWrites* pending = nullptr;
    const LeaseTable* leases = nullptr;
    LiveQuota* quota = nullptr;
    const StoreState* state = nullptr;
    // The state before the command, for reads of old revisions. Only commands for which
    // ReadsOldRevision is true need it.
    const ReadView* past = nullptr;
    bool no_space = false;              // an alarm or the quota for all keys stops growth
    OperationCounts* counts = nullptr;  // may be null
  };
  explicit OperationApplier(const Parts& parts) : parts_(parts) {}

  // The outcomes have no revision yet; the store sets it.
  [[nodiscard]] Result<Outcome> Put(const PutOp& op);
  [[nodiscard]] Result<Outcome> DeleteRange(const DeleteRangeOp& op);
  [[nodiscard]] Result<Outcome> Txn(const TxnOp& op);

 private:
  // The results of the compares, in the order in which Txn visits the transactions. They select the
  // branches.
  using Path = std::vector<bool>;

  [[nodiscard]] Result<bool> Holds(const Compare& compare);
  Status Choose(const TxnOp& op, Path* path);
  [[nodiscard]] Result<KvError> Check(const TxnOp& op, const Path& path, size_t* at);
  [[nodiscard]] Result<KvError> CheckPut(const PutOp& op);
  [[nodiscard]] KvError CheckRead(const RangeRequest& request) const;
  [[nodiscard]] Result<TxnResult> Run(const TxnOp& op, const Path& path, size_t* at);
  [[nodiscard]] Result<OpResult> RunOp(const RequestOp& op, const Path& path, size_t* at);
  [[nodiscard]] Result<PutResult> RunPut(const PutOp& op);
  [[nodiscard]] Result<PutResult> RunPutWithPrevious(PutOp op);
  [[nodiscard]] Result<DeleteRangeResult> RunDelete(const DeleteRangeOp& op);
  [[nodiscard]] Result<RangeResult> RunRange(const RangeRequest& request);

  void Count(Tally OperationCounts::*kind, uint64_t put_bytes = 0);

  const Parts parts_;
  size_t done_ = 0;  // number of operations applied
};

}  // namespace keel::kv
