// Starts another program. The caller must reap it.
//
// The program starts with no blocked signals and with the default action for SIGPIPE. Any thread
// may call Spawn.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "base/result.h"

namespace keel {

struct SpawnOptions {
  // The program, then its arguments. A name without "/" is searched in PATH.
  std::vector<std::string> arguments;
  // NAME=VALUE pairs. They override inherited variables.
  std::vector<std::string> environment;
  bool inherits_environment = true;
  // The program leads a new process group, and gets no signals from the terminal.
  bool has_own_session = false;
  // The kernel sends the program this signal when the calling thread ends. 0: none.
  int death_signal = 0;
  // The program writes its output to this descriptor, and gets no input and no other descriptor.
  // -1: it inherits the standard streams.
  int log = -1;
  int network = -1;  // descriptor of a network namespace; -1 selects that of the caller
};

// Returns the id of the process once it runs the program.
[[nodiscard]] Result<pid_t> Spawn(const SpawnOptions& options);

}  // namespace keel
