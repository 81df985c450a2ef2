// Prepares a command line of the user for /bin/sh. A pure function; any thread may call it.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace keel::ctl {

// Returns the words that run `command` by the shell. If it is one program, that program replaces
// the shell, so that it gets the signals.
[[nodiscard]] std::vector<std::string> ShellWords(std::string command);

// Returns `text` in single quotes for a shell.
[[nodiscard]] std::string InQuotes(std::string_view text);
// Returns `text` as one word of the shell, in quotes if it needs them.
[[nodiscard]] std::string ShellQuote(const std::string& text);

}  // namespace keel::ctl
