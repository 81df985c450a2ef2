// Applies the operations on keys to one batch: puts, delete ranges and transactions, with etcd's
// order of checks.
//
// A command first evaluates all its compares, including nested ones. Then it checks its
// operations, plans them and reads its reply, and only then does it change keys. So a refused
// command has no effect.
//
// Every member applies the command, so its reads are limited by its budget (command.h). The cost
// depends only on the live keys, never on deleted ones, on caches or on how much of the reply a
// member keeps. So all members refuse the same commands. The object belongs to the apply role and
// lives for one command.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/command/outcome.h"
#include "kv/lease/lease_table.h"
#include "kv/store/operation_counts.h"
#include "kv/store/pending_writes.h"
#include "kv/store/row_applier.h"
#include "kv/store/write_plan.h"

namespace keel::kv {

class OperationApplier {
 public:
  struct Parts {
    PendingWrites* pending = nullptr;
    const LeaseTable* leases = nullptr;
    const Tables* tables = nullptr;
    const StoreState* state = nullptr;
    bool no_space = false;              // an alarm stops growth
    OperationCounts* counts = nullptr;  // may be null
    uint64_t budget_bytes = 0;          // see Command
    bool is_trial = false;              // see Command
    // If the reply has more keys and values than this, the outcome is partial.
    uint64_t kept_bytes_max = UINT64_MAX;
    uint64_t now_ms = 0;             // the time in the entry, from which a TTL counts
    const ReadView* view = nullptr;  // for a preview, instead of `pending`, `leases` and `counts`
  };
  explicit OperationApplier(const Parts& parts)
      : parts_(parts),
        plan_(parts.pending, *parts.state, {parts.budget_bytes, parts.is_trial}, parts.view),
        rows_({parts.tables, &plan_, parts.pending, parts.now_ms}) {}

  // The outcomes have no revision yet; the store sets it.
  [[nodiscard]] Result<Outcome> Apply(const PutOp& op);
  [[nodiscard]] Result<Outcome> Apply(const DeleteRangeOp& op);
  [[nodiscard]] Result<Outcome> Apply(const TxnOp& op);
  // Returns the size of the keys and values in the complete reply.
  [[nodiscard]] uint64_t reply_bytes() const { return reply_bytes_ + rows_.reply_bytes(); }

  // A preview plans its steps one at a time, and never commits.
  [[nodiscard]] Result<OpResult> PlanStep(const RequestOp& op);
  [[nodiscard]] WritePlan& plan() { return plan_; }
  [[nodiscard]] const WritePlan& plan() const { return plan_; }
  [[nodiscard]] RowApplier& rows() { return rows_; }

 private:
  // The results of the compares, in the order in which Choose visits the transactions. They select
  // the branches.
  using Path = std::vector<bool>;

  [[nodiscard]] Result<bool> Evaluate(const Compare& compare);
  Status Choose(const TxnOp& op, Path* path);

  // Returns the counter's new value, unless it refuses the command.
  [[nodiscard]] Result<AddResult> Sum(const AddOp& op);

  [[nodiscard]] Result<KvError> Check(const TxnOp& op, const Path& path, size_t* at);
  [[nodiscard]] Result<KvError> CheckPut(const PutOp& op);
  [[nodiscard]] KvError CheckRead(const RangeRequest& request) const;

  // Once the budget is exceeded, these functions read nothing more, and their results are wrong.
  [[nodiscard]] Result<TxnResult> PlanTxn(const TxnOp& op, const Path& path, size_t* at);
  [[nodiscard]] Result<OpResult> PlanOp(const RequestOp& op, const Path& path, size_t* at);
  [[nodiscard]] Result<PutResult> PlanPut(const PutOp& op);
  [[nodiscard]] Result<AddResult> PlanAdd(const AddOp& op);
  [[nodiscard]] Result<DeleteRangeResult> PlanDelete(const DeleteRangeOp& op);
  [[nodiscard]] bool ReachesTables(const KeyRange& keys) const;
  enum class Cost : uint8_t { kCharged, kFree };
  [[nodiscard]] Result<RangeResult> Read(const RangeRequest& request, Cost cost = Cost::kCharged);

  // Makes the planned changes, unless the command has failed.
  [[nodiscard]] Result<Outcome> Commit(OutcomeValue answer);
  Status WritePut(const PutOp& op);
  // These two return the number of keys that they have deleted.
  [[nodiscard]] Result<uint64_t> WriteDelete(std::span<const KeyRange> parts);
  [[nodiscard]] Result<uint64_t> DeleteKeys(const KeyRange& keys);

  const Parts parts_;
  WritePlan plan_;
  RowApplier rows_;
  KeySet read_earlier_;  // the ranges that were read at a named revision
  uint64_t ranges_ = 0;
  uint64_t reply_bytes_ = 0;
};

}  // namespace keel::kv
