// Says which keys belong to the config of a prefix, for `apply` and `get --tree`.
#pragma once

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "api/etcdserverpb/kv.pb.h"
#include "base/table_prefixes.h"
#include "tools/keelctl/commands/own_keys.h"

namespace keel::ctl {

// Keel's own keys are not part of the config of a prefix that happens to include them.
[[nodiscard]] inline bool IsKeelsOwnKey(const mvccpb::KeyValue& kv, const std::string& prefix) {
  constexpr std::array kPrefixes = {kOwnKeysPrefix, kTablesPrefix, kCountersPrefix};
  return std::ranges::any_of(kPrefixes, [&](std::string_view own) {
    return kv.key().starts_with(own) && !prefix.starts_with(own);
  });
}

// A key with a lease or a TTL belongs to a running program, not to a config file.
[[nodiscard]] inline bool HasLeaseOrTtl(const mvccpb::KeyValue& kv) {
  return kv.lease() != 0 || kv.expires_at_ms() != 0;
}

}  // namespace keel::ctl
