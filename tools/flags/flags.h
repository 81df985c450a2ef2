// Sets the gflags of a small tool from its command line, and lists them for its --help.
//
// gflags defines the flags, and converts and holds their values. Its own loop over the arguments is
// not used: it exits with 1 after a mistake, and for these tools 1 is a verdict. A tool defines all
// its flags in one file and passes that __FILE__, so it has no flags of gflags or of a library.
// The description of a flag that takes a value begins with a name for it: "FILE: write a page".
//
// Main thread, at the start.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace keel::flags {

struct CommandLine {
  bool wants_help = false;         // if true, the arguments after --help were not read
  std::vector<std::string> words;  // the arguments that are not flags
};

// Accepts --flag=VALUE, --flag VALUE, and --flag alone for a Boolean. "-" is a word, and so is
// everything after "--". Returns INVALID_ARGUMENT with the name of the flag.
[[nodiscard]] Result<CommandLine> Parse(std::string_view file, int argc, const char* const* argv);

// Returns whether the command line has set the flag.
[[nodiscard]] bool IsGiven(const char* name);

// Lists the flags with their descriptions, and with those defaults that are not 0, false or empty.
[[nodiscard]] std::string Describe(std::string_view file);

}  // namespace keel::flags
