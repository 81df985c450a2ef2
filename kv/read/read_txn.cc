#include "kv/read/read_txn.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/match_variant.h"
#include "kv/command/counter.h"
#include "kv/command/txn.h"

namespace keel::kv {

Result<size_t> CompareReader::Step() {
  const bool with_value = ReadsValues(compare_);
  const bool is_first = cursor_ == nullptr;
  std::optional<KeyValue> kv;
  if (compare_.keys.IsSingle()) {
    KEEL_ASSIGN_OR_RETURN(kv, source_.Get(compare_.keys.begin, source_.revision(), with_value));
  } else {
    if (is_first) {
      cursor_ =
          source_.Walk(compare_.keys, source_.revision(), Direction::kForward, /*fill_cache=*/true);
    }
    if (cursor_->Next()) {
      KEEL_ASSIGN_OR_RETURN(kv, cursor_->ToKeyValue(with_value));
    } else {
      KEEL_RETURN_IF_ERROR(cursor_->status());
    }
  }
  done_ = !kv.has_value() || compare_.keys.IsSingle();
  if (compare_.target == CompareTarget::kCount) {
    count_ += kv.has_value() ? 1 : 0;
    holds_ = HoldsForCount(compare_, count_);
    done_ |= count_ > compare_.number;  // further keys cannot change the result
  } else {
    holds_ = kv.has_value() ? Holds(compare_, *kv) : !is_first || MatchesMissingKey(compare_);
    done_ |= !holds_;
  }
  if (compare_.target == CompareTarget::kNumber && kv.has_value() && !ParseCounter(kv->value)) {
    refusal_ = RefuseForKey(KvError::kNotANumber, kv->key);
  }
  return kv.has_value() ? kv->key.size() + kv->value.size() : 0;
}

TxnReader::TxnReader(const ReadView& view, const TxnOp& txn, uint64_t bytes_max)
    : view_(view), bytes_max_(bytes_max == 0 ? UINT64_MAX : bytes_max) {
  open_.push_back({.txn = &txn});
  outcome_.revision = view.revision();
}

Result<size_t> TxnReader::Step() {
  has_started_gets_ = false;
  OpenTxn& open = open_.back();
  if (open.result.succeeded && open.next_compare < open.txn->compares.size()) {
    return StepCompare(&open);
  }
  const auto& branch = open.result.succeeded ? open.txn->success : open.txn->failure;
  if (open.result.results.size() == branch.size()) {
    Close();
    return size_t{0};
  }
  if (open.started_count == open.result.results.size()) {
    const size_t count = std::min(kRowsAheadMax, branch.size() - open.started_count);
    has_started_gets_ =
        count > 1 && StartGets(std::span(branch).subspan(open.started_count, count));
    open.started_count += count;
    if (has_started_gets_) return size_t{0};
  }
  return MatchVariant<Result<size_t>>(
      branch[open.result.results.size()],
      [&](const RangeRequest& op) { return StepRange(op, &open); },
      [&](const QueryOp& op) { return StepQuery(op, &open); },
      [&](const NestedTxn& op) {
        open_.push_back({.txn = &op.txn.front()});
        return size_t{0};
      },
      [](const OneOfTypes<std::monostate, PutOp, DeleteRangeOp, AddOp, InsertOp, UpdateOp, ClaimOp,
                          SettleOp> auto&) {
        KEEL_CHECK(false) << "ReadTxn got a transaction that writes";
        return size_t{0};
      });
}

bool TxnReader::StartGets(std::span<const RequestOp> ops) const {
  bool is_cached = true;
  const auto start = [&](const KeyRange& keys, const auto& get) {
    const Revision at = get.revision.IsNone() ? view_.revision() : get.revision;
    // With a limited effort, the caller must not even wait for a search.
    if (!keys.IsSingle() || get.count_only || get.effort != ReadEffort::kWait ||
        view_.CheckRevision(at) != KvError::kNone)
      return;
    is_cached &= view_.Get(keys.begin, at, true, ReadEffort::kSearch).ok();
  };
  for (const RequestOp& op : ops) {
    if (const auto* query = std::get_if<QueryOp>(&op)) start(query->range(), *query);
    const auto* const range = std::get_if<RangeRequest>(&op);
    if (range != nullptr && !range->keys_only) start(range->keys, *range);
  }
  return !is_cached;
}

Result<size_t> TxnReader::StepCompare(OpenTxn* open) {
  if (!compare_.has_value()) compare_.emplace(view_, open->txn->compares[open->next_compare]);
  KEEL_ASSIGN_OR_RETURN(const size_t bytes, compare_->Step());
  if (!compare_->done()) return bytes;
  if (compare_->refusal().has_value()) {
    Refuse(*compare_->refusal());
    return bytes;
  }
  open->result.succeeded = compare_->holds();
  compare_.reset();
  ++open->next_compare;
  return bytes;
}

Result<size_t> TxnReader::StepRange(const RangeRequest& request, OpenTxn* open) {
  if (!range_.has_value()) {
    // At least one byte is passed, because 0 would mean no limit.
    const uint64_t left_bytes = std::max<uint64_t>(bytes_max_ - result_bytes_, 1);
    range_.emplace(view_, request, RangeCollector::Limits{.bytes_max = left_bytes});
  }
  KEEL_ASSIGN_OR_RETURN(const size_t bytes, range_->Step());
  if (!range_->done()) return bytes;
  result_bytes_ += range_->result_bytes();
  held_bytes_ += range_->held_bytes();
  RangeResult result = range_->TakeResult();
  range_.reset();
  outcome_.error = result_bytes_ > bytes_max_ ? KvError::kAnswerTooLarge : result.error;
  open->result.results.emplace_back(std::move(result));
  if (outcome_.error != KvError::kNone) open_.clear();
  return bytes;
}

Result<size_t> TxnReader::StepQuery(const QueryOp& query, OpenTxn* open) {
  if (!query_.has_value()) query_.emplace(view_, query, OwnWrites(), ReadEffort::kSearch);
  KEEL_ASSIGN_OR_RETURN(const size_t bytes, query_->Step());
  if (result_bytes_ + query_->result_bytes() > bytes_max_) {
    Refuse({.error = KvError::kAnswerTooLarge});
  } else if (query_->done() && query_->refusal().has_value()) {
    Refuse(*query_->refusal());
  } else if (query_->done()) {
    result_bytes_ += query_->result_bytes();
    held_bytes_ = held_bytes();
    open->result.results.emplace_back(query_->TakeResult());
    query_.reset();
  }
  return bytes;
}

void TxnReader::Refuse(Outcome refusal) {
  outcome_ = std::move(refusal);
  outcome_.revision = view_.revision();
  open_.clear();
}

void TxnReader::Close() {
  TxnResult result = std::move(open_.back().result);
  open_.pop_back();
  if (open_.empty()) {
    outcome_.answer = std::move(result);
    return;
  }
  NestedTxnResult nested;
  nested.txn.push_back(std::move(result));
  open_.back().result.results.emplace_back(std::move(nested));
}

Result<Outcome> ReadTxn(const ReadView& view, const TxnOp& txn, uint64_t bytes_max) {
  TxnReader reader(view, txn, bytes_max);
  while (!reader.done()) KEEL_RETURN_IF_ERROR(reader.Step().status());
  return reader.TakeOutcome();
}

}  // namespace keel::kv
