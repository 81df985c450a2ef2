// Counts the operations that a member has applied since its process began. The counts are for
// metrics and not part of the state, so they continue after a snapshot has replaced the state.
//
// The apply role counts, and any thread may read.
#pragma once

#include <atomic>
#include <cstdint>

namespace keel::kv {

// A counter that only one thread increments, so it needs no atomic addition.
class Tally {
 public:
  void Add(uint64_t more = 1) {
    value_.store(value_.load(std::memory_order_relaxed) + more, std::memory_order_relaxed);
  }
  [[nodiscard]] uint64_t value() const { return value_.load(std::memory_order_relaxed); }

 private:
  std::atomic<uint64_t> value_ = 0;
};

struct OperationCounts {
  // The counts include operations inside transactions, but not refused commands.
  Tally puts;
  Tally put_bytes;  // bytes of keys and values
  Tally deletes;
  Tally ranges;
  Tally txns;          // transactions with more than one operation
  Tally keys_expired;  // keys that were deleted at their deadline
  Tally leases_granted;
  Tally leases_revoked;  // including expired leases
  // These two show that apply is at work. The first grows with each write to the engine, and both
  // grow whenever a single command has passed some thousand further keys.
  Tally apply_steps;
  Tally long_command_steps;
  // Only the leader counts these, because it measures the leases' time.
  Tally leases_renewed;
  Tally leases_expired;
};

}  // namespace keel::kv
