// Sends commands to a running sandbox, and waits for the elections that they need. Use it on the
// main thread only.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "base/result.h"
#include "jepsen/sandbox/random.h"

namespace keel::jepsen {

struct RemoteSandbox {
  uint16_t port = 0;
  std::chrono::milliseconds timeout{0};  // for an election or a recovery
};

// Returns the text for the user. `heal` and `restart` also wait until the cluster serves, and
// `stop` until the process of the sandbox has ended.
Result<std::string> RunRemotely(const RemoteSandbox& sandbox, const std::string& line);

// Runs a random schedule for `time`, prints each step, and heals the cluster at the end. A signal
// ends it early, with CANCELLED. It sets `options.nodes` itself.
Status RunRandomFaults(const RemoteSandbox& sandbox, RandomSchedule::Options options,
                       std::chrono::milliseconds time);

}  // namespace keel::jepsen
