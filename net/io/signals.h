// Receives signals on a thread of their own, which runs until the process ends.
#pragma once

#include <functional>
#include <vector>

namespace keel::net {

// Calls `on_signal` on that thread for each signal that arrives. Call this before any other thread
// starts: they inherit that the signals are blocked, so no signal interrupts their system calls.
void WatchSignals(const std::vector<int>& numbers, std::function<void(int number)> on_signal);

}  // namespace keel::net
