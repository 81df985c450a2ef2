#include "kv/command/txn.h"

#include <optional>

#include "kv/command/counter.h"
#include "kv/command/traits.h"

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

}  // namespace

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
  ForEachPart(txn, [&reads](const OpTraits& part) {
    reads.only = reads.only && !part.Writes();
    if (part.Writes()) return;
    ++reads.count;
    reads.single_keys = reads.single_keys && part.keys.IsSingle();
  });
  return reads;
}

}  // namespace keel::kv
