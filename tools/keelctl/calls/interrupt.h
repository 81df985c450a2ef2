// Records SIGINT and SIGTERM, so that a command can check whether it should stop.
//
// main installs the handlers once, before any thread starts. Any thread may check for a signal;
// code that waits does so every few milliseconds. docs/reference/dependencies.md says why Asio is
// not used.
#pragma once

#include <chrono>
#include <csignal>
#include <cstddef>
#include <span>

#include "base/result.h"

namespace keel::ctl::interrupt {

void Install();
[[nodiscard]] bool StopRequested();
// Sleeps until `time`, or until a signal arrives.
void SleepUntil(std::chrono::steady_clock::time_point time);
// Waits for standard input, and returns how many bytes it has read. Returns 0 at the end of the
// input and at the deadline, and fails with CANCELLED after a signal.
[[nodiscard]] Result<size_t> ReadInput(
    std::span<char> buffer,
    std::chrono::steady_clock::time_point deadline = std::chrono::steady_clock::time_point::max());
// Forgets a SIGINT, but not a SIGTERM, so that the demo's prompt can go on. Returns whether there
// was one.
bool ClearCtrlC();

// Threads that start while this object exists leave the signals to the main thread.
class BlockedSignals {
 public:
  BlockedSignals();
  ~BlockedSignals();
  BlockedSignals(const BlockedSignals&) = delete;
  BlockedSignals& operator=(const BlockedSignals&) = delete;

 private:
  sigset_t before_{};
};

}  // namespace keel::ctl::interrupt
