// The workloads of client_load. They run while a suite kills members of the cluster, and check
// their own results.
//
// Each function prints one line of counters, and returns false if a check failed.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "keel/client.h"

namespace keel {

struct LoadOptions {
  std::vector<std::string> endpoints;
  uint64_t count = 1'000;
  uint64_t seconds = 10;
  uint64_t in_flight = 64;
  uint64_t seed = 1;
};

// Runs coroutines that each put and get a key of their own, for `seconds`, or until `count`
// operations are done if `seconds` is 0, or until the standard input ends if both are 0. No
// operation may fail, and each put must take effect once.
[[nodiscard]] bool LoadCoroutines(const LoadOptions& options);
// Puts one key `count` times through a FaultyChannel. Each put must take effect exactly once and
// return the version that it wrote.
[[nodiscard]] bool LoadOnce(const LoadOptions& options);
// Watches `count` changes while the history is compacted. Each change must arrive once and in
// order.
[[nodiscard]] bool LoadWatch(const LoadOptions& options);

// Uses every kind of operation while the suite silences a member; load_silence.cc has the protocol.
// Each must succeed without the help of a timeout.
[[nodiscard]] bool LoadSilence(const LoadOptions& options);

// Four clients increment a number, protected only by a lock. No increment may be lost.
[[nodiscard]] bool LoadLocks(const LoadOptions& options);

}  // namespace keel
