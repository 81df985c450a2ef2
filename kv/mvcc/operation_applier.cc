#include "kv/mvcc/operation_applier.h"

#include <utility>

#include "kv/mvcc/range.h"
#include "kv/mvcc/txn.h"

namespace keel::kv {

namespace {

const std::vector<RequestOp>& Branch(const TxnOp& op, bool success) {
  return success ? op.success : op.failure;
}

}  // namespace

Result<Outcome> OperationApplier::Put(const PutOp& op) {
  Outcome outcome;
  KEEL_ASSIGN_OR_RETURN(outcome.error, CheckPut(op));
  if (outcome.error != KvError::kNone) return outcome;
  KEEL_ASSIGN_OR_RETURN(outcome.answer, RunPut(op));
  return outcome;
}

Result<Outcome> OperationApplier::DeleteRange(const DeleteRangeOp& op) {
  Outcome outcome;
  KEEL_ASSIGN_OR_RETURN(outcome.answer, RunDelete(op));
  return outcome;
}

Result<Outcome> OperationApplier::Txn(const TxnOp& op) {
  // A transaction that may put keys is refused, even if its chosen branch puts none.
  if (parts_.no_space && Puts(op)) return Outcome{.error = KvError::kNoSpace};
  Path path;
  KEEL_RETURN_IF_ERROR(Choose(op, &path));
  size_t at = 0;
  Outcome outcome;
  KEEL_ASSIGN_OR_RETURN(outcome.error, Check(op, path, &at));
  if (outcome.error != KvError::kNone) return outcome;
  at = 0;
  KEEL_ASSIGN_OR_RETURN(outcome.answer, Run(op, path, &at));
  // etcd also counts only transactions with more than one operation.
  if (parts_.counts != nullptr && done_ > 1) parts_.counts->txns.Add();
  return outcome;
}

void OperationApplier::Count(Tally OperationCounts::*kind, uint64_t put_bytes) {
  ++done_;
  if (parts_.counts == nullptr) return;
  (parts_.counts->*kind).Add();
  if (put_bytes != 0) parts_.counts->put_bytes.Add(put_bytes);
}

Result<bool> OperationApplier::Holds(const Compare& compare) {
  bool any = false;
  bool all = true;
  const auto visit = [&](KeyValue kv) -> Result<bool> {
    if (compare.target == CompareTarget::kValue)
      KEEL_RETURN_IF_ERROR(parts_.pending->LoadValue(&kv));
    any = true;
    all = kv::Holds(compare, kv);
    return all;
  };
  KEEL_RETURN_IF_ERROR(parts_.pending->ForEachLive(compare.keys, visit));
  if (any) return all;
  return MatchesMissingKey(compare);
}

Status OperationApplier::Choose(const TxnOp& op, Path* path) {
  bool success = true;
  for (const Compare& compare : op.compares) {
    KEEL_ASSIGN_OR_RETURN(const bool holds, Holds(compare));
    success = success && holds;
    if (!success) break;
  }
  path->push_back(success);
  for (const RequestOp& request : Branch(op, success)) {
    if (const auto* nested = std::get_if<NestedTxn>(&request)) {
      KEEL_RETURN_IF_ERROR(Choose(nested->txn.front(), path));
    }
  }
  return Status::Ok();
}

KvError OperationApplier::CheckRead(const RangeRequest& request) const {
  if (request.revision > parts_.state->revision) return KvError::kFutureRevision;
  if (!request.revision.IsNone() && request.revision < parts_.state->compacted) {
    return KvError::kCompacted;
  }
  return KvError::kNone;
}

Result<KvError> OperationApplier::CheckPut(const PutOp& op) {
  if (parts_.no_space) return KvError::kNoSpace;
  if (!op.lease.IsNone() && !parts_.leases->Contains(op.lease)) return KvError::kLeaseNotFound;
  uint64_t value_bytes = op.value.size();
  if (op.ignore_value || op.ignore_lease) {
    KEEL_ASSIGN_OR_RETURN(const auto head, parts_.pending->FindHead(op.key));
    if (!head.has_value()) return KvError::kKeyNotFound;
    if (op.ignore_value) value_bytes = head->value_bytes;
  }
  const bool fits = parts_.quota->HasRoomFor(op.key.size() + value_bytes);
  return fits ? KvError::kNone : KvError::kNoSpace;
}

Result<KvError> OperationApplier::Check(const TxnOp& op, const Path& path, size_t* at) {
  for (const RequestOp& request : Branch(op, path[(*at)++])) {
    KvError refused = KvError::kNone;
    if (const auto* range = std::get_if<RangeRequest>(&request)) refused = CheckRead(*range);
    if (const auto* put = std::get_if<PutOp>(&request)) {
      KEEL_ASSIGN_OR_RETURN(refused, CheckPut(*put));
    }
    if (const auto* nested = std::get_if<NestedTxn>(&request)) {
      KEEL_ASSIGN_OR_RETURN(refused, Check(nested->txn.front(), path, at));
    }
    if (refused != KvError::kNone) return refused;
  }
  return KvError::kNone;
}

Result<TxnResult> OperationApplier::Run(const TxnOp& op, const Path& path, size_t* at) {
  TxnResult result{.succeeded = path[(*at)++], .results = {}};
  const std::vector<RequestOp>& requests = Branch(op, result.succeeded);
  result.results.reserve(requests.size());
  for (const RequestOp& request : requests) {
    KEEL_ASSIGN_OR_RETURN(OpResult one, RunOp(request, path, at));
    result.results.push_back(std::move(one));
  }
  return result;
}

Result<OpResult> OperationApplier::RunOp(const RequestOp& op, const Path& path, size_t* at) {
  if (const auto* put = std::get_if<PutOp>(&op)) {
    KEEL_ASSIGN_OR_RETURN(PutResult result, RunPut(*put));
    return OpResult(std::move(result));
  }
  if (const auto* remove = std::get_if<DeleteRangeOp>(&op)) {
    KEEL_ASSIGN_OR_RETURN(DeleteRangeResult result, RunDelete(*remove));
    return OpResult(std::move(result));
  }
  if (const auto* nested = std::get_if<NestedTxn>(&op)) {
    NestedTxnResult result;
    KEEL_ASSIGN_OR_RETURN(TxnResult inner, Run(nested->txn.front(), path, at));
    result.txn.push_back(std::move(inner));
    return OpResult(std::move(result));
  }
  const auto* range = std::get_if<RangeRequest>(&op);
  KEEL_CHECK(range != nullptr) << "validation accepted an empty request";
  KEEL_ASSIGN_OR_RETURN(RangeResult result, RunRange(*range));
  return OpResult(std::move(result));
}

Result<PutResult> OperationApplier::RunPut(const PutOp& op) {
  if (op.prev_kv || op.ignore_value || op.ignore_lease) return RunPutWithPrevious(op);
  Count(&OperationCounts::puts, op.key.size() + op.value.size());
  KEEL_RETURN_IF_ERROR(parts_.pending->Put(op));
  return PutResult();
}

Result<PutResult> OperationApplier::RunPutWithPrevious(PutOp op) {
  std::optional<KeyValue> old;
  KEEL_RETURN_IF_ERROR(parts_.pending->ForEachLive({.begin = op.key}, [&](KeyValue kv) {
    old = std::move(kv);
    return true;
  }));
  if (old.has_value() && (op.prev_kv || op.ignore_value)) {
    KEEL_RETURN_IF_ERROR(parts_.pending->LoadValue(&*old));
  }
  if (op.ignore_value && old.has_value()) {
    op.value = old->value;
    op.value_offset = 0;
  }
  if (op.ignore_lease && old.has_value()) op.lease = old->lease;
  if (!op.prev_kv) old.reset();
  op.prev_kv = op.ignore_value = op.ignore_lease = false;
  KEEL_RETURN_IF_ERROR(RunPut(op).status());
  return PutResult{std::move(old)};
}

Result<DeleteRangeResult> OperationApplier::RunDelete(const DeleteRangeOp& op) {
  Count(&OperationCounts::deletes);
  DeleteRangeResult result;
  if (op.keys.IsSingle() && !op.prev_kv) {
    KEEL_ASSIGN_OR_RETURN(const bool deleted, parts_.pending->Delete(op.keys.begin));
    result.deleted = deleted ? 1 : 0;
    return result;
  }
  // The keys are collected first, because a deletion changes the data that is being read.
  std::vector<KeyValue> found;
  const auto visit = [&](KeyValue kv) -> Result<bool> {
    if (op.prev_kv) KEEL_RETURN_IF_ERROR(parts_.pending->LoadValue(&kv));
    found.push_back(std::move(kv));
    return true;
  };
  KEEL_RETURN_IF_ERROR(parts_.pending->ForEachLive(op.keys, visit));
  for (const KeyValue& kv : found) {
    KEEL_ASSIGN_OR_RETURN(const bool deleted, parts_.pending->Delete(kv.key));
    KEEL_CHECK(deleted) << "a live key could not be found for deletion";
  }
  result.deleted = found.size();
  if (op.prev_kv) result.previous = std::move(found);
  return result;
}

Result<RangeResult> OperationApplier::RunRange(const RangeRequest& request) {
  Count(&OperationCounts::ranges);
  if (!request.revision.IsNone()) {
    KEEL_CHECK(parts_.past != nullptr) << "a read of an old revision needs a read view";
    return parts_.past->Range(request);
  }
  RangeAssembler assembler(request);
  const auto visit = [&](KeyValue kv) -> Result<bool> {
    if (!assembler.Wants()) return true;
    if (assembler.needs_value()) KEEL_RETURN_IF_ERROR(parts_.pending->LoadValue(&kv));
    assembler.Add(std::move(kv));
    return true;
  };
  KEEL_RETURN_IF_ERROR(parts_.pending->ForEachLive(request.keys, visit));
  return assembler.Finish();
}

}  // namespace keel::kv
