// The frame of the commands of `rollout` and of `instances`: their prefix, their question to the
// server, and the way in which they end.
#pragma once

#include <functional>
#include <string>

#include "api/keel/releases.pb.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

inline constexpr Flag kRolloutPrefixFlag = {"prefix", 0, FlagKind::kText, "",
                                            "the prefix of the config, such as config/shop/"};

enum class PrefixNeed : uint8_t { kRequired, kOptional };
// Runs `command` for the prefix in --prefix or in the only argument, and prints its error.
ExitCode RunWithRollout(
    CommandContext& context, PrefixNeed need,
    const std::function<Status(CommandContext&, const std::string& prefix)>& command);

[[nodiscard]] Result<api::DescribeReleaseResponse> DescribeConfig(CommandContext& context,
                                                                  const std::string& prefix);
// Returns "promoted", "candidate" or "old".
[[nodiscard]] std::string NameVersion(const api::DescribeReleaseResponse& config,
                                      const std::string& version);

[[nodiscard]] inline bool WantsJson(CommandContext& context) {
  return context.style().format == Format::kJson;
}

}  // namespace keel::ctl
