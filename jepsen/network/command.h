// Runs a short system command (ip, tc, nft, keelctl) until it ends.
//
// RunCommand blocks, and any thread may call it. The kernel kills the command when the calling
// thread ends.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"

namespace keel::jepsen {

struct Command {
  // the path of a program, or its name on the PATH, then its arguments
  std::vector<std::string> words;
  std::string input;
  int network = -1;  // descriptor of a network namespace; -1 selects that of the calling thread
};

// Returns the path of a program, which may also be in a directory of system programs.
Result<std::string> FindProgram(const std::string& name);

// Returns the standard output of the command. An error contains the command's error output, or says
// that the program was not found.
Result<std::string> RunCommand(const Command& command);

}  // namespace keel::jepsen
