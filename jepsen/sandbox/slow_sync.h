// The memory that keel-sandbox shares with the library in one member (slow_sync.cc). Plain data.
#pragma once

#include <atomic>
#include <cstdint>

namespace keel::jepsen {

struct SlowSyncControl {
  std::atomic<uint64_t> delay_us;   // the sandbox writes it
  std::atomic<bool> has_seen_sync;  // the library writes it
};

// This environment variable has the path of the memory.
constexpr const char* kSlowSyncVariable = "SANDBOX_SLOW_SYNC";

}  // namespace keel::jepsen
