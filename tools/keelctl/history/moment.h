// Parses the moments of `history`, `diff` and `undo`. A pure function; any thread may call it.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/result.h"
#include "keel/history.h"

namespace keel::ctl {

// Accepts a revision ("1234"), a time ("2026-11-21T12:00:00Z", or milliseconds since 1970, which
// have 13 digits), a duration before `now_ms` ("15m", "-15m" or "15m ago"), and "now".
[[nodiscard]] Result<client::Moment> ParseMoment(std::string_view text, uint64_t now_ms);

}  // namespace keel::ctl
