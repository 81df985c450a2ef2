// Generates help texts, shell completion and the man page from the registered commands. Pure
// functions; any thread may call them.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

[[nodiscard]] std::string HelpOf(const Command& command);
// Fits on a screen of 24 lines.
[[nodiscard]] std::string HelpOfEverydayCommands();
// Returns the help for all commands if `group` is empty.
[[nodiscard]] std::string HelpOfGroup(std::string_view group);

// Returns a script for "bash", "zsh" or "fish", or nothing for any other shell.
[[nodiscard]] std::optional<std::string> CompletionFor(std::string_view shell);

// Returns the man page keelctl(1) in roff format.
[[nodiscard]] std::string ManPage();

}  // namespace keel::ctl
