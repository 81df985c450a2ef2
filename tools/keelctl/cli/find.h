// Finds the command in a command line that may have flags in any place. Pure function; any thread
// may call it.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

struct Found {
  const Command* command = nullptr;
  // The line without the words of the command's name. It still contains the flags.
  std::vector<std::string> rest;
  // If no command was found: the group, if the line has one, and the error.
  std::string group;
  std::string refusal;
  bool wants_help = false;
  bool wants_all = false;  // the help for all commands, not only the everyday ones
};

// Words may be shortened as long as they are unambiguous: `mem li`.
[[nodiscard]] Found FindCommand(std::span<const std::string> line);

}  // namespace keel::ctl
