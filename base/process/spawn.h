// Starts another program. All of Keel's programs do that here. The caller must reap the process.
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
  static constexpr int kInherited = -1;
  static constexpr int kNullDevice = -2;

  // The program, then its arguments. A name without "/" is searched in PATH.
  std::vector<std::string> arguments;
  // NAME=VALUE pairs. They override inherited variables.
  std::vector<std::string> environment;
  bool inherits_environment = true;
  // The program leads a new process group, so Ctrl-C does not reach it, and one signal can reach
  // all its children.
  bool has_own_group = false;
  // The program has its own group, and no terminal.
  bool has_own_session = false;
  // The kernel sends the program this signal when the calling thread ends. 0: none.
  int death_signal = 0;
  // The standard streams of the program: a descriptor, or one of the constants above.
  int input = kInherited;
  int output = kInherited;
  int errors = kInherited;
  // If false, the program gets no descriptors besides these three.
  bool inherits_descriptors = true;
  int network = -1;  // descriptor of a network namespace; -1 selects that of the caller
};

// Returns the id of the process once it runs the program.
[[nodiscard]] Result<pid_t> Spawn(const SpawnOptions& options);

// Waits until the process has ended, and returns its wait status.
int Reap(pid_t pid);

}  // namespace keel
