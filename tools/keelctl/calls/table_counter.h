// Keeps the commands that copy keys from lowering the counter of a table, which would give the
// numbers of deleted rows to new ones.
#pragma once

#include <cstdint>
#include <string>

#include "base/numbers.h"
#include "base/result.h"
#include "base/schema_prefix.h"
#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

// `read` sends a RangeRequest to the cluster that gets the copy. A user who may only write cannot
// find out, and gets false.
[[nodiscard]] Result<bool> LowersTableCounter(const std::string& key, const std::string& value,
                                              const auto& read) {
  if (!key.starts_with(kCountersPrefix)) return false;
  pb::RangeRequest request;
  request.set_key(key);
  const Result<pb::RangeResponse> found = read(request);
  if (found.status().code() == Code::kPermissionDenied) return false;
  KEEL_RETURN_IF_ERROR(found.status());
  return !found->kvs().empty() && ParseNumber<uint64_t>(found->kvs(0).value()).value_or(0) >
                                      ParseNumber<uint64_t>(value).value_or(0);
}

}  // namespace keel::ctl
