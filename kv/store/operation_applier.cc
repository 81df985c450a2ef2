#include "kv/store/operation_applier.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/match_variant.h"
#include "base/table_prefixes.h"
#include "kv/command/counter.h"
#include "kv/command/traits.h"
#include "kv/read/range_reader.h"
#include "kv/read/read_txn.h"

namespace keel::kv {

namespace {

// A range at an earlier revision may have to pass deleted keys, which are free. So a command pays
// this much for each such range that could pass the same ones again.
constexpr uint64_t kRepeatedEarlierRangeCostBytes = uint64_t{16} << 20;

const std::vector<RequestOp>& Branch(const TxnOp& op, bool success) {
  return success ? op.success : op.failure;
}

const KeySet& TableKeys() {
  static const KeySet keys({PrefixRange(kTablesPrefix)});
  return keys;
}

bool NeedsCompletion(const PutOp& op) {
  return op.ignore_value || op.ignore_lease || op.sets_deadline();
}

template <class T>
Result<OpResult> ToOpResult(Result<T> result) {
  if (!result.ok()) return result.status();
  return OpResult(*std::move(result));
}

}  // namespace

Result<Outcome> OperationApplier::Apply(const PutOp& op) {
  KEEL_ASSIGN_OR_RETURN(const KvError refused, CheckPut(op));
  if (refused != KvError::kNone) return Outcome{.error = refused};
  if (!op.prev_kv && !op.create_only && !NeedsCompletion(op) &&
      parts_.tables->FindOf(op.key) == nullptr) {
    KEEL_RETURN_IF_ERROR(WritePut(op));
    return Outcome{.answer = PutResult()};
  }
  KEEL_ASSIGN_OR_RETURN(PutResult result, PlanPut(op));
  return Commit(std::move(result));
}

Result<Outcome> OperationApplier::Apply(const DeleteRangeOp& op) {
  if (!op.prev_kv && !parts_.is_trial && !ReachesTables(op.keys)) {
    KEEL_ASSIGN_OR_RETURN(const uint64_t deleted, WriteDelete({&op.keys, 1}));
    return Outcome{.answer = DeleteRangeResult{.deleted = deleted}};
  }
  KEEL_ASSIGN_OR_RETURN(DeleteRangeResult result, PlanDelete(op));
  return Commit(std::move(result));
}

Result<Outcome> OperationApplier::Apply(const TxnOp& op) {
  // A transaction that may put keys is refused, even if its chosen branch puts none.
  if (parts_.no_space && AnyPart(op, &OpTraits::Puts)) return Outcome{.error = KvError::kNoSpace};
  if (op.mode == TxnMode::kSteps) plan_.BeginSteps();
  Path path;
  KEEL_RETURN_IF_ERROR(Choose(op, &path));
  if (plan_.HasFailed()) return Commit({});
  size_t at = 0;
  if (!plan_.has_steps()) {
    KEEL_ASSIGN_OR_RETURN(const KvError refused, Check(op, path, &at));
    if (refused != KvError::kNone) return Outcome{.error = refused};
    at = 0;
  }
  KEEL_ASSIGN_OR_RETURN(TxnResult result, PlanTxn(op, path, &at));
  // The rest of the steps would not be the same if their sender had seen today's data.
  if (rows_.has_conflict() && !plan_.IsOverBudget()) return Outcome{.answer = TxnResult()};
  return Commit(std::move(result));
}

// ---- compares ----

Result<bool> OperationApplier::Evaluate(const Compare& compare) {
  CompareReader reader(plan_.keys(), compare);
  while (!reader.done()) {
    if (plan_.IsOverBudget()) return false;
    KEEL_ASSIGN_OR_RETURN(const size_t bytes, reader.Step());
    plan_.Charge(kKeyCostBytes + bytes);
  }
  if (reader.refusal().has_value()) plan_.Refuse(*reader.refusal());
  return reader.holds();
}

Status OperationApplier::Choose(const TxnOp& op, Path* path) {
  bool success = true;
  for (const Compare& compare : op.compares) {
    KEEL_ASSIGN_OR_RETURN(const bool holds, Evaluate(compare));
    success = success && holds;
    if (!success) break;
  }
  path->push_back(success);
  for (const RequestOp& request : Branch(op, success)) {
    if (plan_.refusal().has_value()) break;
    if (const auto* nested = std::get_if<NestedTxn>(&request)) {
      KEEL_RETURN_IF_ERROR(Choose(nested->txn.front(), path));
    }
  }
  return Status::Ok();
}

// ---- counters ----

Result<AddResult> OperationApplier::Sum(const AddOp& op) {
  KEEL_ASSIGN_OR_RETURN(auto head, plan_.keys().FindStored(op.key));
  const bool is_deleted = plan_.keys().IsDeleted(op.key);
  if (is_deleted) head.reset();
  plan_.Charge(kKeyCostBytes);
  std::string value = head.has_value() ? "" : "0";
  // A longer value is no number, so it need not be read.
  if (const PutOp* const earlier = is_deleted ? nullptr : plan_.keys().FindPut(op.key)) {
    value = earlier->value.substr(0, kCounterBytesMax + 1);
  } else if (head.has_value() && head->value_bytes <= kCounterBytesMax) {
    KEEL_ASSIGN_OR_RETURN(value, plan_.keys().ValueAt(op.key, head->mod));
  }
  const std::optional<int64_t> old = ParseCounter(value);
  AddResult sum;
  KvError refused = KvError::kNone;
  std::string details;
  if (!old.has_value()) {
    refused = KvError::kNotANumber;
  } else if (__builtin_add_overflow(*old, op.delta, &sum.value)) {
    refused = KvError::kOverflow;
  } else if (sum.value < op.min || sum.value > op.max) {
    refused = KvError::kOutOfBounds;
    details =
        DescribeCrossedBound({.value = *old, .delta = op.delta, .min = op.min, .max = op.max});
  }
  if (refused != KvError::kNone) plan_.Refuse(RefuseForKey(refused, op.key, details));
  return sum;
}

// ---- checks ----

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
  if (!op.ignore_value && !op.ignore_lease) return KvError::kNone;
  KEEL_ASSIGN_OR_RETURN(const auto head, parts_.pending->FindHead(op.key));
  return head.has_value() ? KvError::kNone : KvError::kKeyNotFound;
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

// ---- the plan and the reply ----

Result<TxnResult> OperationApplier::PlanTxn(const TxnOp& op, const Path& path, size_t* at) {
  TxnResult result{.succeeded = path[(*at)++], .results = {}};
  const std::vector<RequestOp>& requests = Branch(op, result.succeeded);
  result.results.reserve(requests.size());
  for (const RequestOp& request : requests) {
    if (plan_.HasFailed() || rows_.has_conflict()) break;
    KEEL_ASSIGN_OR_RETURN(OpResult one,
                          plan_.has_steps() ? PlanStep(request) : PlanOp(request, path, at));
    result.results.push_back(std::move(one));
  }
  return result;
}

// The row operations resolve pending ids themselves.
Result<OpResult> OperationApplier::PlanStep(const RequestOp& op) {
  OwnInserts& inserts = rows_.inserts();
  if (const auto* put = std::get_if<PutOp>(&op)) {
    if (std::string key = inserts.Resolve(put->key); key != put->key) {
      PutOp* const resolved = plan_.Keep(*put);
      resolved->key = std::move(key);
      put = resolved;
    }
    if (parts_.leases != nullptr && !put->lease.IsNone() && !parts_.leases->Contains(put->lease))
      plan_.Refuse({.error = KvError::kLeaseNotFound});
    if (!put->ignore_value) inserts.ForgetReferences(put->key);
    KEEL_ASSIGN_OR_RETURN(PutResult result, PlanPut(*put));
    return OpResult(std::move(result));
  }
  const auto* const remove = std::get_if<DeleteRangeOp>(&op);
  if (remove == nullptr) return PlanOp(op, {}, nullptr);
  const std::string key = inserts.Resolve(remove->keys.begin);
  if (HasPendingId(key) && parts_.tables->FindOf(key) != nullptr)
    plan_.Refuse(RefuseForKey(KvError::kBadTableRequest, key, kPendingIdAdvice));
  return PlanOp(DeleteRangeOp{{.begin = key}, remove->prev_kv}, {}, nullptr);
}

Result<OpResult> OperationApplier::PlanOp(const RequestOp& request, const Path& path, size_t* at) {
  return MatchVariant<Result<OpResult>>(
      request,
      [](const std::monostate&) {
        KEEL_CHECK(false) << "validation accepted an empty request";
        return OpResult();
      },
      [&](const RangeRequest& op) {
        ++ranges_;
        if (TraitsOfOp(request).WalksOldRevision() && op.keys.Contains(op.keys.begin)) {
          if (read_earlier_.Overlaps(op.keys)) plan_.Charge(kRepeatedEarlierRangeCostBytes);
          read_earlier_.Add(op.keys);
        }
        return ToOpResult(Read(op));
      },
      [&](const PutOp& op) { return ToOpResult(PlanPut(op)); },
      [&](const AddOp& op) { return ToOpResult(PlanAdd(op)); },
      [&](const DeleteRangeOp& op) { return ToOpResult(PlanDelete(op)); },
      [&](const NestedTxn& op) -> Result<OpResult> {
        NestedTxnResult result;
        KEEL_ASSIGN_OR_RETURN(TxnResult inner, PlanTxn(op.txn.front(), path, at));
        result.txn.push_back(std::move(inner));
        return OpResult(std::move(result));
      },
      [&](const OneOfTypes<InsertOp, UpdateOp, QueryOp, ClaimOp, SettleOp> auto& op) {
        return rows_.Plan(op);
      });
}

Result<PutResult> OperationApplier::PlanPut(const PutOp& op) {
  PutResult result;
  if (op.create_only) {
    KEEL_ASSIGN_OR_RETURN(const auto old, plan_.keys().Get(op.key, plan_.keys().revision(), false));
    if (old.has_value()) plan_.Refuse(RefuseForKey(KvError::kKeyExists, op.key));
  }
  if (op.prev_kv) {
    KEEL_ASSIGN_OR_RETURN(RangeResult old, Read({.keys = {.begin = op.key}}));
    if (!old.kvs.empty()) result.previous = std::move(old.kvs.front());
  }
  PutOp* const completed = NeedsCompletion(op) ? plan_.Keep(op) : nullptr;
  if (op.sets_deadline()) {
    KEEL_CHECK(completed != nullptr);
    completed->expires_at_ms = std::max(op.expires_at_ms, parts_.now_ms + op.ttl_ms);
  }
  if (op.ignore_value || op.ignore_lease) {
    KEEL_ASSIGN_OR_RETURN(std::optional<KeyValue> old,
                          plan_.keys().Get(op.key, plan_.keys().revision(), op.ignore_value));
    if (!old.has_value() && op.ignore_value && plan_.has_steps())
      plan_.Refuse({.error = KvError::kKeyNotFound});
    // Outside of steps, CheckPut has found the key, so an operation on a table has deleted it
    // since.
    if (!old.has_value()) old.emplace();
    plan_.Charge(old->value.size());
    if (op.ignore_lease) {
      completed->lease = old->lease;
      completed->expires_at_ms = old->expires_at_ms;
    }
    if (op.ignore_value) {
      completed->value = std::move(old->value);
      completed->value_offset = 0;
    }
  }
  plan_.Put(completed == nullptr ? &op : completed);
  return result;
}

Result<AddResult> OperationApplier::PlanAdd(const AddOp& op) {
  KEEL_ASSIGN_OR_RETURN(AddResult sum, Sum(op));
  KEEL_ASSIGN_OR_RETURN(const auto found, plan_.keys().Get(op.key, plan_.keys().revision(), false));
  const KeyValue old = found.value_or(KeyValue());
  plan_.PutComputed({.key = op.key,
                     .value = std::to_string(sum.value),
                     .lease = old.lease,
                     .expires_at_ms = old.expires_at_ms});
  return sum;
}

bool OperationApplier::ReachesTables(const KeyRange& keys) const {
  return !parts_.tables->empty() && keys.Contains(keys.begin) && TableKeys().Overlaps(keys);
}

// Deleting must always be possible, so except in a trial the keys that it removes cost nothing.
Result<DeleteRangeResult> OperationApplier::PlanDelete(const DeleteRangeOp& op) {
  const Cost cost = op.prev_kv ? Cost::kCharged : Cost::kFree;
  const std::vector<KeyRange> parts =
      ReachesTables(op.keys) ? TableKeys().RemoveFrom(op.keys) : std::vector{op.keys};
  if (parts.empty()) plan_.Refuse({.error = KvError::kServerKey});
  DeleteRangeResult result;
  for (const KeyRange& keys : parts) {
    KEEL_ASSIGN_OR_RETURN(RangeResult old, Read({.keys = keys, .count_only = !op.prev_kv}, cost));
    if (parts_.is_trial && !op.prev_kv) plan_.Charge(old.count * PassCostBytes({}));
    plan_.Delete(keys);
    result.deleted += old.count;
    std::ranges::move(old.kvs, std::back_inserter(result.previous));
  }
  return result;
}

Result<RangeResult> OperationApplier::Read(const RangeRequest& request, Cost cost) {
  const uint64_t room_bytes = parts_.kept_bytes_max - std::min(parts_.kept_bytes_max, reply_bytes_);
  RangeCollector collector(plan_.keys(), request,
                           {.bytes_max = request.bytes_max, .kept_bytes_max = room_bytes});
  const auto cost_bytes = [&] { return cost == Cost::kFree ? 0 : collector.cost_bytes(); };
  while (!collector.done() && !plan_.IsOverBudget(cost_bytes())) {
    KEEL_RETURN_IF_ERROR(collector.Step().status());
  }
  plan_.Charge(cost_bytes());
  if (!collector.done()) return RangeResult();
  RangeResult result = collector.TakeResult();
  if (result.error == KvError::kNone) reply_bytes_ += collector.result_bytes();
  return result;
}

// ---- changes ----

Result<Outcome> OperationApplier::Commit(OutcomeValue answer) {
  KEEL_RETURN_IF_ERROR(rows_.PlanCounters());
  const bool has_dropped_puts = plan_.KeepNetChanges() && !plan_.has_steps();
  KEEL_RETURN_IF_ERROR(rows_.PlanEntries());
  if (plan_.IsOverBudget()) return Outcome{.error = KvError::kOverBudget};
  if (plan_.refusal().has_value()) return *plan_.refusal();
  for (const auto& change : plan_.changes()) {
    const auto* const put = std::get_if<const PutOp*>(&change);
    KEEL_RETURN_IF_ERROR(put != nullptr
                             ? WritePut(**put)
                             : WriteDelete(std::get<std::vector<KeyRange>>(change)).status());
  }
  KEEL_RETURN_IF_ERROR(rows_.WriteEntries());
  // The reply may show a dropped put with its revision, so that is used up, as in etcd.
  if (has_dropped_puts && !parts_.pending->changed()) parts_.pending->EndWithEmptyRevision();
  if (parts_.counts != nullptr) {
    parts_.counts->ranges.Add(ranges_);
    // etcd also counts only transactions with more than one operation.
    if (plan_.changes().size() + ranges_ > 1) parts_.counts->txns.Add();
  }
  return Outcome{.answer = std::move(answer), .is_partial = reply_bytes() > parts_.kept_bytes_max};
}

Status OperationApplier::WritePut(const PutOp& op) {
  if (parts_.counts != nullptr) {
    parts_.counts->puts.Add();
    parts_.counts->put_bytes.Add(op.key.size() + op.value.size());
  }
  return parts_.pending->Put(op);
}

Result<uint64_t> OperationApplier::WriteDelete(std::span<const KeyRange> parts) {
  if (parts_.counts != nullptr) parts_.counts->deletes.Add();
  uint64_t deleted = 0;
  for (const KeyRange& keys : parts) {
    KEEL_ASSIGN_OR_RETURN(const uint64_t count, DeleteKeys(keys));
    deleted += count;
  }
  return deleted;
}

Result<uint64_t> OperationApplier::DeleteKeys(const KeyRange& keys) {
  if (keys.IsSingle()) {
    KEEL_ASSIGN_OR_RETURN(const bool has_existed, parts_.pending->Delete(keys.begin));
    return uint64_t{has_existed};
  }
  // The cursor shows the keys from before the command, which changes none of them twice.
  const TxnKeys before(parts_.pending, *parts_.state);
  KeyRange rest = keys;
  uint64_t deleted = 0;
  while (true) {
    const auto cursor = before.Walk(rest, before.revision(), Direction::kForward, true);
    do {
      if (!cursor->Next())
        return cursor->status().ok() ? Result<uint64_t>(deleted) : cursor->status();
      KEEL_RETURN_IF_ERROR(parts_.pending->Delete(cursor.get()));
      ++deleted;
    } while (!parts_.pending->is_step_full());
    rest.begin = std::string(cursor->key()) + '\0';
    KEEL_RETURN_IF_ERROR(parts_.pending->WriteStep());
  }
}

}  // namespace keel::kv
