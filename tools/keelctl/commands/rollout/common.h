// The frame of the commands of `rollout` and of `instances`: their prefix, their client, and the
// way in which they end.
#pragma once

#include <functional>

#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/rollout/rollout.h"

namespace keel::ctl {

enum class PrefixNeed : uint8_t { kRequired, kOptional };
// Runs `command` for the prefix in --prefix or in the only argument, and prints its error.
ExitCode RunWithRollout(
    Context& context, PrefixNeed need,
    const std::function<Status(const Rollout&, const client::Client&)>& command);

[[nodiscard]] inline bool WantsJson(Context& context) {
  return context.style().format == Format::kJson;
}

}  // namespace keel::ctl
