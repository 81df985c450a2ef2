#include "kv/mvcc/range.h"

#include <algorithm>

namespace keel::kv {

bool HasBounds(const RangeRequest& request) {
  return !request.min_mod.IsNone() || !request.max_mod.IsNone() || !request.min_create.IsNone() ||
         !request.max_create.IsNone();
}

bool IsHidden(const RangeRequest& request, VersionRevisions version) {
  return (!request.min_mod.IsNone() && version.mod < request.min_mod) ||
         (!request.max_mod.IsNone() && version.mod > request.max_mod) ||
         (!request.min_create.IsNone() && version.create < request.min_create) ||
         (!request.max_create.IsNone() && version.create > request.max_create);
}

bool Less(const KeyValue& a, const KeyValue& b, SortTarget target) {
  switch (target) {
    case SortTarget::kKey:
      return a.key < b.key;
    case SortTarget::kVersion:
      return a.version < b.version;
    case SortTarget::kCreate:
      return a.create < b.create;
    case SortTarget::kMod:
      return a.mod < b.mod;
    case SortTarget::kValue:
      return a.value < b.value;
  }
  return false;
}

KvError CheckRange(const RangeRequest& request) {
  if (request.keys.begin.empty()) return KvError::kEmptyKey;
  if (request.sort_order > SortOrder::kDescend || request.sort_target > SortTarget::kValue) {
    return KvError::kInvalidSortOption;
  }
  return KvError::kNone;
}

RangeAssembler::RangeAssembler(const RangeRequest& request)
    : request_(request),
      whole_(request.sort_order != SortOrder::kNone || HasBounds(request)),
      needs_value_(!request.count_only &&
                   (!request.keys_only || request.sort_target == SortTarget::kValue)) {
  // One key more than the limit is fetched, to find out whether there are more.
  if (!whole_ && request.limit > 0) fetch_max_ = request.limit + 1;
  full_ = request.count_only;
}

bool RangeAssembler::Wants() {
  ++result_.count;
  if (full_) return false;
  ++fetched_;
  // With the largest possible limit, fetch_max_ overflows to 0, which correctly means no limit.
  if (fetch_max_ != 0 && fetched_ >= fetch_max_) full_ = true;
  return true;
}

void RangeAssembler::Add(KeyValue kv) {
  if (IsHidden(request_, {.create = kv.create, .mod = kv.mod})) return;
  // The extra key that only shows that there are more is not part of the reply.
  const bool is_returned = whole_ || request_.limit == 0 || result_.kvs.size() < request_.limit;
  if (is_returned) fetched_bytes_ += kv.key.size() + kv.value.size();
  if (request_.bytes_max != 0 && fetched_bytes_ > request_.bytes_max) {
    result_.error = KvError::kAnswerTooLarge;
    full_ = true;
    return;
  }
  result_.kvs.push_back(std::move(kv));
}

void RangeAssembler::SortKvs() {
  SortOrder order = request_.sort_order;
  // Without a sort order, keys stay in key order. If another sort target is set, they are sorted by
  // it, though only after the limit.
  if (order == SortOrder::kNone && request_.sort_target != SortTarget::kKey) {
    order = SortOrder::kAscend;
  }
  if (order == SortOrder::kNone) return;
  const SortTarget target = request_.sort_target;
  if (order == SortOrder::kAscend) {
    std::stable_sort(result_.kvs.begin(), result_.kvs.end(),
                     [target](const auto& a, const auto& b) { return Less(a, b, target); });
  } else {
    std::stable_sort(result_.kvs.begin(), result_.kvs.end(),
                     [target](const auto& a, const auto& b) { return Less(b, a, target); });
  }
}

RangeResult RangeAssembler::Finish() {
  if (result_.error != KvError::kNone) return RangeResult{.error = result_.error};
  SortKvs();
  if (request_.limit > 0 && result_.kvs.size() > request_.limit) {
    result_.kvs.resize(request_.limit);
    result_.more = true;
  }
  if (request_.keys_only) {
    for (KeyValue& kv : result_.kvs) kv.value.clear();
  }
  return std::move(result_);
}

}  // namespace keel::kv
