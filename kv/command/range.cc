#include "kv/command/range.h"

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

}  // namespace keel::kv
