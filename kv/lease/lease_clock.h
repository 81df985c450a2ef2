// Measures the remaining time of leases on the leader, and decides which revokes and checkpoints
// the leader proposes.
//
// Only a leader has a lease clock, which begins with its election. Every lease then starts with its
// full TTL, or with the remainder that an earlier leader checkpointed, so a lease may live too long
// but never too short. The clock changes no state; its proposals take effect through the log. All
// times are milliseconds of the leader's monotonic clock, which the caller passes in. One role owns
// the clock.
//
// Two rules protect renewals (pitfall 57). Once a revoke is proposed, keepalives wait for its
// outcome. The first renewal after a checkpoint is acknowledged only after the log has cleared the
// checkpoint; otherwise the next leader would continue from the old remainder.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "kv/lease/lease_table.h"
#include "kv/mvcc/command.h"

namespace keel::kv {

class LeaseClock {
 public:
  struct Options {
    uint64_t now_ms = 0;
    Term term;
    uint64_t checkpoint_every_ms = 300'000;
    size_t revokes_max = 1000;  // leases per command
  };
  LeaseClock(const Options& options, const std::map<LeaseId, Lease>& leases);

  // The owner reports changes of leases here as it applies them.
  void Granted(LeaseId id, const Lease& lease, uint64_t now_ms);
  void Revoked(LeaseId id);
  void Checkpointed(LeaseId id, uint64_t remaining_s);

  enum class Renewal : uint8_t {
    kRenewed,       // acknowledge the renewal now
    kClearsFirst,   // propose a checkpoint of remainder 0, and acknowledge once it is applied
    kAwaitsRevoke,  // a revoke is in flight: reply according to its outcome
    kNotFound,
  };
  [[nodiscard]] Renewal Renew(LeaseId id, uint64_t now_ms);

  // Returns at most `revokes_max` expired leases that are not being revoked yet. Their keepalives
  // wait from now on. If there are none, the command is empty.
  [[nodiscard]] LeaseRevokeOp TakeExpired(uint64_t now_ms);
  // Called when the proposal was dropped for certain. Its leases may be renewed, or expire again.
  void RevokeDropped(const LeaseRevokeOp& revoke, uint64_t now_ms);
  // Returns the remainders of long leases, once every `checkpoint_every_ms`.
  [[nodiscard]] LeaseCheckpointOp TakeCheckpoints(uint64_t now_ms);

  // Returns -1 for a lease that does not exist, as TimeToLive does.
  [[nodiscard]] int64_t RemainingS(LeaseId id, uint64_t now_ms) const;

 private:
  struct Running {
    Running(const Lease& lease, uint64_t now_ms);

    uint64_t ttl_ms = 0;
    uint64_t deadline_ms = 0;
    bool checkpointed = false;  // the log has a remainder for this lease
    bool revoking = false;
  };

  void Start(LeaseId id, Running* running, uint64_t length_ms, uint64_t now_ms);

  const Options options_;
  uint64_t next_checkpoint_ms_ = 0;
  std::map<LeaseId, Running> running_;
  std::set<std::pair<uint64_t, LeaseId>> by_deadline_;  // without leases that are being revoked
};

}  // namespace keel::kv
