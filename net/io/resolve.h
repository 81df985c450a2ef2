// Resolves host names. No state; any thread.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"

namespace keel::net {

// Returns whether `host` is an IPv4 or IPv6 address.
[[nodiscard]] bool IsNumericHost(const std::string& host);
// Returns at least one numeric host, or UNAVAILABLE. Blocks the calling thread while it waits for
// DNS.
[[nodiscard]] Result<std::vector<std::string>> Resolve(const std::string& host);

}  // namespace keel::net
