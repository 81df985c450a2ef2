#include "kv/command/txn.h"

#include <optional>

#include "kv/command/counter.h"

namespace keel::kv {

namespace {

template <class T>
bool Satisfies(const T& have, const T& want, CompareResult result) {
  switch (result) {
    case CompareResult::kEqual:
      return have == want;
    case CompareResult::kGreater:
      return have > want;
    case CompareResult::kLess:
      return have < want;
    case CompareResult::kNotEqual:
      return have != want;
  }
  return false;
}

bool IsPut(const RequestOp& op) {
  return std::holds_alternative<PutOp>(op) || std::holds_alternative<AddOp>(op) ||
         std::holds_alternative<InsertOp>(op) || std::holds_alternative<UpdateOp>(op);
}

void Count(const KeyRange& keys, TxnReadSummary* reads) {
  ++reads->count;
  reads->single_keys = reads->single_keys && keys.IsSingle();
}

void Count(const TxnOp& txn, TxnReadSummary* reads) {
  for (const Compare& compare : txn.compares) Count(compare.keys, reads);
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      if (const auto* range = std::get_if<RangeRequest>(&op)) Count(range->keys, reads);
      if (const auto* nested = std::get_if<NestedTxn>(&op)) Count(nested->txn.front(), reads);
      if (const auto* query = std::get_if<QueryOp>(&op)) Count(query->range(), reads);
      const bool changes = IsPut(op) || std::holds_alternative<DeleteRangeOp>(op) ||
                           std::holds_alternative<ClaimOp>(op) ||
                           std::holds_alternative<SettleOp>(op);
      reads->only = reads->only && !changes;
    }
  }
}

// Returns whether `matches` is true for an operation in either branch, including nested ones.
template <class Matches>
bool AnyOf(const TxnOp& txn, const Matches& matches) {
  bool any = false;
  ForEachOperation(txn, [&](const RequestOp& op) { any = any || matches(op); });
  return any;
}

}  // namespace

bool RewritesTask(const RequestOp& op) {
  const auto* settle = std::get_if<SettleOp>(&op);
  return settle != nullptr ? settle->action != SettleAction::kFinish
                           : std::holds_alternative<ClaimOp>(op);
}

std::optional<RowAccess> FindRowAccess(const RequestOp& op) {
  if (const auto* insert = std::get_if<InsertOp>(&op)) {
    return RowAccess{.keys = insert->id.empty() ? RowsOf(insert->table)
                                                : KeyRange{RowKey(insert->table, insert->id), ""},
                     .writes = true};
  }
  if (const auto* update = std::get_if<UpdateOp>(&op))
    return RowAccess{{.begin = RowKey(update->table, update->id)}, true, true};
  if (const auto* query = std::get_if<QueryOp>(&op)) return RowAccess{query->range(), true};
  if (const auto* claim = std::get_if<ClaimOp>(&op))
    return RowAccess{RowsOf(claim->queue), true, true};
  if (const auto* settle = std::get_if<SettleOp>(&op))
    return RowAccess{{.begin = RowKey(settle->queue, IdOfNumber(settle->number))}, true, true};
  return std::nullopt;
}

bool CountsFromNow(const Operation& operation) {
  if (const auto* put = std::get_if<PutOp>(&operation)) return put->ttl_ms != 0;
  const auto* txn = std::get_if<TxnOp>(&operation);
  return txn != nullptr && AnyOf(*txn, [](const RequestOp& op) {
           if (const auto* put = std::get_if<PutOp>(&op)) return put->ttl_ms != 0;
           if (const auto* row = std::get_if<InsertOp>(&op)) return row->after_ms != 0;
           return RewritesTask(op);
         });
}

bool ReadsValues(const Compare& compare) {
  return compare.target == CompareTarget::kValue || compare.target == CompareTarget::kNumber;
}

bool HoldsForCount(const Compare& compare, uint64_t count) {
  return Satisfies(count, compare.number, compare.result);
}

bool Holds(const Compare& compare, const KeyValue& kv) {
  switch (compare.target) {
    case CompareTarget::kVersion:
      return Satisfies(kv.version, compare.number, compare.result);
    case CompareTarget::kCreate:
      return Satisfies(kv.create.value(), compare.number, compare.result);
    case CompareTarget::kMod:
      return Satisfies(kv.mod.value(), compare.number, compare.result);
    case CompareTarget::kValue:
      return Satisfies(kv.value, compare.value, compare.result);
    case CompareTarget::kLease:
      // Clients see lease ids as signed numbers, and may choose negative ones.
      return Satisfies(static_cast<int64_t>(kv.lease.value()), static_cast<int64_t>(compare.number),
                       compare.result);
    case CompareTarget::kNumber: {
      const std::optional<int64_t> number = kv.version == 0 ? 0 : ParseCounter(kv.value);
      return number.has_value() &&
             Satisfies(*number, static_cast<int64_t>(compare.number), compare.result);
    }
    case CompareTarget::kCount:
      return HoldsForCount(compare, kv.version == 0 ? 0 : 1);
  }
  return false;
}

bool MatchesMissingKey(const Compare& compare) {
  return compare.target != CompareTarget::kValue && Holds(compare, KeyValue());
}

TxnReadSummary SummarizeReads(const TxnOp& txn) {
  TxnReadSummary reads;
  Count(txn, &reads);
  return reads;
}

bool WritesKeys(const Operation& operation) {
  if (const auto* txn = std::get_if<TxnOp>(&operation)) return !SummarizeReads(*txn).only;
  if (const auto* table = std::get_if<TableOp>(&operation))
    return table->action != TableAction::kStep;
  return std::holds_alternative<PutOp>(operation) ||
         std::holds_alternative<DeleteRangeOp>(operation);
}

bool Puts(const TxnOp& txn) { return AnyOf(txn, IsPut); }

bool RewritesTasks(const TxnOp& txn) { return AnyOf(txn, RewritesTask); }

bool IsRangeAtRevision(const RequestOp& op) {
  const auto* range = std::get_if<RangeRequest>(&op);
  return range != nullptr && !range->keys.IsSingle() && !range->revision.IsNone();
}

bool HasRangeAtRevision(const TxnOp& txn) { return AnyOf(txn, IsRangeAtRevision); }

bool ReadsOldRevision(const TxnOp& txn) {
  return AnyOf(txn, [](const RequestOp& op) {
    const auto* range = std::get_if<RangeRequest>(&op);
    return range != nullptr && !range->revision.IsNone();
  });
}

}  // namespace keel::kv
