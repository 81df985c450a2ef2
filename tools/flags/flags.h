// Sets the gflags of a small tool from its command line, and lists them for its --help.
//
// gflags parses the arguments. A tool defines all its flags in one file and passes that __FILE__,
// so it has no flags of gflags or of a library.
// The description of a flag that takes a value begins with a name for it: "FILE: write a page".
//
// Main thread, at the start.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace keel::flags {

struct CommandLine {
  bool wants_help = false;         // if true, no other argument was read
  std::vector<std::string> words;  // the arguments that are not flags
};

struct OnMistake {
  const char* advice = "See --help.";
  int exit_code = 2;
};

// "-" is a word, and so is everything after "--". After a mistake, this prints gflags' error and
// the advice, and ends the process.
[[nodiscard]] CommandLine Parse(std::string_view file, int argc, const char* const* argv,
                                const OnMistake& on_mistake = {});

// Returns whether the command line has set the flag.
[[nodiscard]] bool IsGiven(const char* name);

// Lists the flags with their descriptions, and with those defaults that are not 0, false or empty.
// It leaves out flags without a description, which are for our own tests.
[[nodiscard]] std::string Describe(std::string_view file);

}  // namespace keel::flags
