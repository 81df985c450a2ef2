// The parts that several commands for setting up a cluster use. They block the main thread.
#pragma once

#include <functional>
#include <string>

#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

struct Invitation {
  uint64_t ttl_us = 3'600'000'000;
  int64_t joins = 1;
  std::string token_file = {};  // empty: print the token
  std::string url = {};         // empty: that of the member which answers
};
// Makes a join token, and prints the command that uses it.
Status PrintInvitation(const CommandContext& context, Calls& calls, const Invitation& invitation);

class Host;
// The last steps of `cluster init`, for a restored member that runs: logins, keys, and a join
// token.
Status FinishRestoredCluster(const CommandContext& context, Host* host);

// Runs the work unless the output format is wrong, and turns its result into an exit code.
[[nodiscard]] ExitCode RunSetupCommand(CommandContext& context,
                                       const std::function<Status(CommandContext&)>& work);

// Prints text for people. With `-w json` it goes to standard error.
void PrintAdvice(const CommandContext& context, const std::string& text);

}  // namespace keel::ctl
