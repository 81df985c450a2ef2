// Draws the screen of `status` and `top` from a survey. Pure function; any thread may call it.
#pragma once

#include <string>

#include "tools/keelctl/commands/cluster/survey.h"
#include "tools/keelctl/output/terminal.h"

namespace keel::ctl {

[[nodiscard]] std::string StatusScreen(const Terminal& terminal, const Survey& survey);

}  // namespace keel::ctl
