// Keeps the commands that copy keys from lowering the counter of a table, which would give the
// numbers of deleted rows to new ones. It belongs to the command's thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "base/numbers.h"
#include "base/result.h"
#include "base/schema_prefix.h"
#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

class TableCounters {
 public:
  // Reads from the cluster that gets the copies.
  using Read = std::function<Result<pb::RangeResponse>(const pb::RangeRequest&)>;
  explicit TableCounters(Read read) : read_(std::move(read)) {}

  // Returns false if the key is a counter that is already higher. It reads each counter only once,
  // so it misses inserts that others make during the copy.
  [[nodiscard]] Result<bool> MayPut(const std::string& key, const std::string& value) {
    if (!key.starts_with(kCountersPrefix)) return true;
    if (!highest_.contains(key)) {
      pb::RangeRequest request;
      request.set_key(key);
      KEEL_ASSIGN_OR_RETURN(const pb::RangeResponse found, read_(request));
      highest_[key] = found.kvs().empty() ? 0 : NumberIn(found.kvs(0).value());
    }
    highest_[key] = std::max(highest_[key], NumberIn(value));
    return highest_[key] == NumberIn(value);
  }

 private:
  static uint64_t NumberIn(const std::string& value) {
    return ParseNumber<uint64_t>(value).value_or(0);
  }

  const Read read_;
  std::map<std::string, uint64_t> highest_;
};

}  // namespace keel::ctl
