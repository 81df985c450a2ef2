// The process of `keel-sandbox start`: it runs the members and their proxies, and executes the
// commands that arrive on the control socket.
//
// The members and their temporary data disappear with the process, even if it is killed. Call one
// of these functions once, on the main thread, before any other thread exists.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"

namespace keel::jepsen {

struct SandboxOptions {
  uint16_t port = 0;  // the client port of the first member; 0: any free ports
  size_t nodes = 0;
  std::string directory;  // keeps the data and the logs; empty: a temporary directory
  std::string server;
  std::vector<std::string> server_flags;
  std::string program;  // the name under which the user has called this tool
  // A fixture prints only its endpoints. It stops at the end of its input, and so with its test.
  bool is_fixture = false;
};

// Prints how to use the cluster once it serves, and then each fault. Returns after a signal or the
// command `stop`.
Status ServeSandbox(const SandboxOptions& options);
// Serves in a new process without a terminal. Returns how to use the cluster once it serves.
Result<std::string> DetachSandbox(const SandboxOptions& options);

}  // namespace keel::jepsen
