// Builds the result of a range request from keys in key order. It applies limits, bounds, sort
// order, count and size limit exactly as etcd's executeRange does.
//
// The caller calls Wants for each live key, and Add with the key's version if Wants returned true.
// One thread uses the object. It serves transactions that write; RangeReader reads from a view.
#pragma once

#include <cstdint>

#include "kv/mvcc/types.h"

namespace keel::kv {

// Returns the error of the request itself, independent of the stored data.
[[nodiscard]] KvError CheckRange(const RangeRequest& request);

// Returns whether the request has a bound on revisions.
[[nodiscard]] bool HasBounds(const RangeRequest& request);
// Returns whether such a bound removes a version with these revisions from the result.
struct VersionRevisions {
  Revision create;
  Revision mod;
};
[[nodiscard]] bool IsHidden(const RangeRequest& request, VersionRevisions version);
// Returns whether `a` has the smaller value in the field `target`.
[[nodiscard]] bool Less(const KeyValue& a, const KeyValue& b, SortTarget target);

class RangeAssembler {
 public:
  explicit RangeAssembler(const RangeRequest& request);

  // Counts a key. Returns false once the result needs no more keys, only their number.
  [[nodiscard]] bool Wants();
  // Returns whether Add needs the key's value.
  [[nodiscard]] bool needs_value() const { return needs_value_; }
  void Add(KeyValue kv);
  [[nodiscard]] RangeResult Finish();

 private:
  void SortKvs();

  const RangeRequest& request_;
  const bool whole_;  // all keys must be read before the limit applies
  const bool needs_value_;
  uint64_t fetch_max_ = 0;  // 0: no limit
  uint64_t fetched_ = 0;
  uint64_t fetched_bytes_ = 0;
  bool full_ = false;
  RangeResult result_;
};

}  // namespace keel::kv
