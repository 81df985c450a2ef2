// Parses moments, which all commands write in the same way.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/result.h"
#include "keel/history.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

// Accepts a revision ("1234"), a time ("2026-11-21T12:00:00Z", or milliseconds since 1970, which
// have 13 digits), a duration before `now_ms` ("15m", "-15m" or "15m ago"), and "now".
[[nodiscard]] Result<keel::Moment> ParseMoment(std::string_view text, uint64_t now_ms);
// Returns the moment in a flag, or now if the flag is not set.
[[nodiscard]] Result<keel::Moment> MomentOf(const CommandContext& context, std::string_view flag);
// Returns the moments in --from and --to.
[[nodiscard]] Result<keel::DiffRequest> BoundsOf(const CommandContext& context);

// `undo` takes its target from --to, or from --to-time or --to-revision, which
// accept only one kind of moment.
inline constexpr Flag kToTimeFlag = {"to-time", 0, FlagKind::kText, "",
                                     "like --to, but only a time or an age"};
inline constexpr Flag kToRevisionFlag = {"to-revision", 0, FlagKind::kInteger, "0",
                                         "like --to, but only a revision"};
[[nodiscard]] int CountTargetFlags(const CommandContext& context);
[[nodiscard]] Result<keel::Moment> TargetMomentOf(const CommandContext& context);

// Refuses a time in the future, which would stand for the newest revision and hide all changes.
[[nodiscard]] Status CheckIsPast(const keel::Moment& moment);

// For the places where etcdctl takes a revision. A number is returned as it is. For any other
// moment, the function asks the cluster which revision was the newest then.
[[nodiscard]] Result<int64_t> FindRevisionAt(CommandContext& context, std::string_view text);

}  // namespace keel::ctl
