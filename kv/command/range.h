// The rules of a range request that do not depend on how it is read: its errors, its bounds and its
// sort order. These are pure functions, which any thread may call.
#pragma once

#include "kv/command/types.h"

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

}  // namespace keel::kv
