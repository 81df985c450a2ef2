#include "kv/read/range_reader.h"

#include <algorithm>
#include <utility>

#include "kv/command/range.h"
#include "kv/read/version_iterator.h"

namespace keel::kv {

namespace {

// A longer range would only push other data out of the engine's cache.
constexpr uint64_t kCachedKeysMax = 20'000;

Revision RevisionToRead(const KeySource& source, const RangeRequest& request) {
  return request.revision.IsNone() ? source.revision() : request.revision;
}

}  // namespace

RangeReader::RangeReader(const KeySource& source, const RangeRequest& request, uint64_t bytes_max)
    : source_(source),
      request_(request),
      bytes_max_(bytes_max),
      at_(RevisionToRead(source, request)),
      is_sorted_(request.sort_target != SortTarget::kKey),
      direction_(!is_sorted_ && request.sort_order == SortOrder::kDescend ? Direction::kBackward
                                                                          : Direction::kForward),
      has_bounds_(HasBounds(request)),
      error_(CheckRange(request)) {
  if (error_ == KvError::kNone) error_ = source.CheckRevision(at_);
  if (error_ != KvError::kNone || request.count_only) return;
  phase_ = is_sorted_ ? Phase::kSelecting : Phase::kInKeyOrder;
}

RangeReader::Step RangeReader::Next() {
  switch (phase_) {
    case Phase::kInKeyOrder:
      return NextInKeyOrder();
    case Phase::kSelecting:
      return Select();
    case Phase::kSorting:
      if (heap_size_ <= 1) {
        phase_ = Phase::kSorted;
      } else {
        std::pop_heap(kept_.begin(), kept_.begin() + static_cast<ptrdiff_t>(heap_size_--),
                      [this](const Kept& a, const Kept& b) { return Precedes(a, b); });
      }
      return Step::kWorking;
    case Phase::kSorted:
      return NextSorted();
    case Phase::kCounting:
      return CountNext();
    case Phase::kEnded:
      break;
  }
  return End();
}

void RangeReader::Walk(const KeyRange& keys, Direction direction, bool fill_cache) {
  iterator_ = source_.Walk(keys, at_, direction, fill_cache);
  iterator_->AllowPauses();
}

inline bool RangeReader::Advance() {
  if (iterator_ == nullptr) Walk(request_.keys, direction_, /*fill_cache=*/true);
  if (iterator_->Next()) {
    if (iterator_->is_paused()) return true;
    cost_bytes_ += PassCostBytes(iterator_->key());
    if (++seen_ == kCachedKeysMax) iterator_->StopFillingCache();
    return true;
  }
  status_ = iterator_->status();
  if (!count_.has_value()) count_ = seen_;
  return false;
}

inline bool RangeReader::IsVisible() const {
  if (iterator_->is_paused()) return false;
  return !has_bounds_ ||
         !IsHidden(request_, {.create = iterator_->record().create, .mod = iterator_->mod()});
}

RangeReader::Step RangeReader::End() {
  phase_ = Phase::kEnded;
  if (request_.skip_count && !request_.count_only) count_ = given_;
  if (count_.has_value() || !status_.ok() || error_ != KvError::kNone) return Step::kEnd;
  iterator_.reset();
  Result<CountedKeys> counted = source_.Count(request_.keys, at_);
  status_ = counted.status();
  if (!status_.ok()) return Step::kEnd;
  counted_ = std::move(*counted);
  cost_bytes_ += counted_.cost_bytes;
  phase_ = Phase::kCounting;
  return Step::kWorking;
}

// Walks over the keys that the blocks could not count.
RangeReader::Step RangeReader::CountNext() {
  if (counted_.rest.empty()) {
    count_ = counted_.count;
    return End();
  }
  if (iterator_ == nullptr) Walk(counted_.rest.back(), Direction::kForward, /*fill_cache=*/true);
  if (iterator_->Next()) {
    if (iterator_->is_paused()) return Step::kWorking;
    cost_bytes_ += PassCostBytes(iterator_->key());
    ++counted_.count;
    return Step::kWorking;
  }
  status_ = iterator_->status();
  iterator_.reset();
  counted_.rest.pop_back();
  return status_.ok() ? Step::kWorking : End();
}

inline RangeReader::Step RangeReader::NextInKeyOrder() {
  const bool is_full = request_.limit != 0 && given_ == request_.limit;
  // After a rewind, `count` and `more` are known.
  if (is_full && count_.has_value()) return End();
  if (!Advance()) return End();
  if (!IsVisible()) return Step::kWorking;
  if (is_full) {
    more_ = true;
    return End();
  }
  ++given_;
  const DataRecord& record = iterator_->record();
  entry_ = {.key = iterator_->key(),
            .create = record.create,
            .mod = iterator_->mod(),
            .version = record.version,
            .lease = record.lease,
            .value_bytes = request_.keys_only ? 0 : record.value_bytes(),
            .expires_at_ms = record.expires_at_ms};
  return Step::kKey;
}

// Keys that are equal in the sort target stay in ascending order, also in a descending sort.
bool RangeReader::Precedes(const Kept& a, const Kept& b) const {
  const bool descends = request_.sort_order == SortOrder::kDescend;
  if (Less(a.kv, b.kv, request_.sort_target)) return !descends;
  if (Less(b.kv, a.kv, request_.sort_target)) return descends;
  return a.kv.key < b.kv.key;
}

RangeReader::Step RangeReader::Select() {
  // Without a sort order and bounds, etcd sorts only the first keys: one more than the limit.
  const bool has_enough = more_ && request_.sort_order == SortOrder::kNone && !has_bounds_;
  if (has_enough || !Advance()) {
    if (!status_.ok()) return End();
    phase_ = Phase::kSorting;
    heap_size_ = kept_.size();
    return Step::kWorking;
  }
  if (!IsVisible()) return Step::kWorking;
  KeyValue& kv = candidate_.kv;
  kv.key = iterator_->key();
  kv.create = iterator_->record().create;
  kv.mod = iterator_->mod();
  kv.version = iterator_->record().version;
  kv.lease = iterator_->record().lease;
  kv.expires_at_ms = iterator_->record().expires_at_ms;
  cost_bytes_ += kv.key.size();
  candidate_.value_bytes = iterator_->record().value_bytes();
  if (request_.sort_target == SortTarget::kValue) {
    const Result<std::string_view> value = iterator_->value();
    status_ = value.status();
    if (!status_.ok()) return End();
    cost_bytes_ += value->size();
    // A new string, so that a short value does not keep the memory of a long one.
    std::string(*value).swap(kv.value);
  }
  const auto precedes = [this](const Kept& a, const Kept& b) { return Precedes(a, b); };
  if (request_.limit == 0 || kept_.size() < request_.limit) {
    kept_.emplace_back();
    cost_bytes_ += kKeyCostBytes;
  } else {
    more_ = true;
    if (!Precedes(candidate_, kept_.front())) return Step::kWorking;
    std::pop_heap(kept_.begin(), kept_.end(), precedes);
    kept_bytes_ -= kept_.back().kv.key.size() + kept_.back().kv.value.size();
  }
  kept_bytes_ += kv.key.size() + kv.value.size();
  std::swap(kept_.back(), candidate_);
  std::push_heap(kept_.begin(), kept_.end(), precedes);
  if (bytes_max_ == 0 || kept_bytes_ <= bytes_max_) return Step::kWorking;
  error_ = KvError::kAnswerTooLarge;
  return End();
}

RangeReader::Step RangeReader::NextSorted() {
  if (given_ == kept_.size()) return End();
  const Kept& kept = kept_[given_++];
  entry_ = {.key = kept.kv.key,
            .create = kept.kv.create,
            .mod = kept.kv.mod,
            .version = kept.kv.version,
            .lease = kept.kv.lease,
            .value_bytes = request_.keys_only ? 0 : kept.value_bytes,
            .expires_at_ms = kept.kv.expires_at_ms};
  return Step::kKey;
}

Result<std::string_view> RangeReader::ReadValue() {
  if (entry_.value_bytes == 0) return std::string_view();
  std::string_view value;
  if (!is_sorted_) {
    KEEL_ASSIGN_OR_RETURN(value, iterator_->value());
  } else if (request_.sort_target == SortTarget::kValue) {
    value = kept_[given_ - 1].kv.value;
  } else {
    KEEL_ASSIGN_OR_RETURN(value_, source_.ValueAt(entry_.key, entry_.mod));
    value = value_;
  }
  if (value.size() == entry_.value_bytes) return value;
  return UndecodableRecord(entry_.key);
}

void RangeReader::Mark() {
  const std::string key(entry_.key);
  rest_ = direction_ == Direction::kForward ? KeyRange{key, request_.keys.end}
                                            : KeyRange{request_.keys.begin, key + '\0'};
  given_before_mark_ = given_ - 1;
}

void RangeReader::Rewind() {
  given_ = given_before_mark_;
  phase_ = is_sorted_ ? Phase::kSorted : Phase::kInKeyOrder;
  // Only large results are read twice. They must not push everything else out of the cache.
  if (!is_sorted_) Walk(rest_, direction_, /*fill_cache=*/false);
}

Result<size_t> RangeCollector::Step() {
  if (reader_.error() == KvError::kNone && request_.keys.IsSingle() && !HasBounds(request_)) {
    return ReadSingleKey();
  }
  const RangeReader::Step step = reader_.Next();
  if (step == RangeReader::Step::kWorking) return size_t{0};
  if (step == RangeReader::Step::kEnd) {
    KEEL_RETURN_IF_ERROR(reader_.status());
    done_ = true;
    result_.count = reader_.count();
    result_.more = reader_.more();
    if (reader_.error() != KvError::kNone) Refuse(reader_.error());
    return size_t{0};
  }
  const RangeReader::Entry& entry = reader_.entry();
  const size_t bytes = entry.key.size() + entry.value_bytes;
  if (!Measure(bytes)) return bytes;
  KEEL_ASSIGN_OR_RETURN(const std::string_view value, reader_.ReadValue());
  result_.kvs.push_back({.key = std::string(entry.key),
                         .value = std::string(value),
                         .create = entry.create,
                         .mod = entry.mod,
                         .version = entry.version,
                         .lease = entry.lease,
                         .expires_at_ms = entry.expires_at_ms});
  return bytes;
}

Result<size_t> RangeCollector::ReadSingleKey() {
  const bool with_value = !request_.keys_only && !request_.count_only;
  KEEL_ASSIGN_OR_RETURN(auto kv, source_.Get(request_.keys.begin, RevisionToRead(source_, request_),
                                             with_value, request_.effort));
  done_ = true;
  result_.count = kv.has_value() ? 1 : 0;
  if (!kv.has_value() || request_.count_only) return size_t{0};
  const size_t bytes = kv->key.size() + kv->value.size();
  if (Measure(bytes)) result_.kvs.push_back(std::move(*kv));
  return bytes;
}

bool RangeCollector::Measure(size_t bytes) {
  result_bytes_ += bytes;
  ++result_keys_;
  const bool is_too_large = limits_.bytes_max != 0 && result_bytes_ > limits_.bytes_max;
  if (is_too_large) Refuse(KvError::kAnswerTooLarge);
  return !is_too_large && result_bytes_ <= limits_.kept_bytes_max;
}

void RangeCollector::Refuse(KvError error) {
  result_ = {.error = error};
  done_ = true;
}

Status ReadView::Range(const RangeRequest& request, RangeResult* result) const {
  const bool is_plain = request.keys.IsSingle() && request.revision.IsNone() &&
                        !request.keys_only && !request.count_only && !HasBounds(request) &&
                        CheckRange(request) == KvError::kNone && !options_.is_loading;
  if (!is_plain) {
    RangeCollector collector(*this, request, {.bytes_max = request.bytes_max});
    while (!collector.done()) KEEL_RETURN_IF_ERROR(collector.Step().status());
    *result = collector.TakeResult();
    return {};
  }
  result->kvs.resize(1);
  KeyValue& kv = result->kvs.front();
  KEEL_ASSIGN_OR_RETURN(const bool exists,
                        GetInto(request.keys.begin, revision(), true, request.effort, &kv));
  const bool is_too_large =
      exists && request.bytes_max != 0 && kv.key.size() + kv.value.size() > request.bytes_max;
  if (!exists || is_too_large) result->kvs.clear();
  result->error = is_too_large ? KvError::kAnswerTooLarge : KvError::kNone;
  result->count = result->kvs.size();
  result->more = false;
  return {};
}

Result<RangeResult> ReadView::Range(const RangeRequest& request) const {
  RangeResult result;
  KEEL_RETURN_IF_ERROR(Range(request, &result));
  return result;
}

}  // namespace keel::kv
