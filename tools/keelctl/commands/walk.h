// Reads all keys of a range at one revision, page by page.
#pragma once

#include <functional>
#include <string>

#include "api/etcdserverpb/kv.pb.h"
#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

inline constexpr int64_t kPageKeysMax = 2000;
// Far below the size limit of a message.
inline constexpr size_t kPageBytes = size_t{4} << 20;

// Returns how many keys fit on a page, judging by the size of the last ones.
[[nodiscard]] int64_t FitPage(const etcdserverpb::RangeResponse& last);

struct WalkResult {
  int64_t revision = 0;
  uint64_t keys = 0;
};

struct WalkOptions {
  std::string prefix;
  bool is_one_key = false;  // read only the key that equals `prefix`
  // Read from a single member. This works without a majority, and the result may be out of date.
  bool serializable = false;
  int64_t revision = 0;  // 0: the current one
  bool keys_only = false;
};

// Calls `take` for each key with the prefix, in order, until it returns false. Calls `total` once
// with the number of keys.
[[nodiscard]] Result<WalkResult> WalkPrefix(
    Calls& calls, const WalkOptions& options, const std::function<void(uint64_t)>& total,
    const std::function<bool(const mvccpb::KeyValue&)>& take);

}  // namespace keel::ctl
