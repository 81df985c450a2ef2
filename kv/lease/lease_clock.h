// Measures the remaining time of leases on the leader, and decides which revokes and checkpoints
// the leader proposes.
//
// Only a leader has a lease clock, which begins with its election. Every lease then starts with its
// full TTL, or with the remainder that an earlier leader checkpointed, so a lease may live too long
// but never too short. The clock changes no state; its proposals take effect through the log. All
// times are milliseconds of the leader's monotonic clock, which the caller passes in. One role owns
// the clock.
//
// A new leader must not make writes wait for all its leases. So a lease gets its timer when it is
// first renewed, or when a sweep over the table reaches it. Until then it counts from the election.
//
// Two rules protect renewals (pitfall 57). Once a revoke is proposed, keepalives wait for its
// outcome. Once a checkpoint is proposed, a renewal is acknowledged only after the log has cleared
// the checkpoint; otherwise the next leader would continue from the old remainder.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "kv/command/command.h"
#include "kv/lease/lease_table.h"

namespace keel::kv {

class LeaseClock {
 public:
  struct Options {
    uint64_t now_ms = 0;
    Term term;
    uint64_t checkpoint_every_ms = 300'000;
    size_t step_leases_max = 1000;  // for one command, and for one step of a sweep
  };
  using Leases = std::map<LeaseId, Lease>;
  // `leases` returns the current table.
  LeaseClock(const Options& options, std::function<const Leases&()> leases);

  // Returns whether this new checkpoint was meant for an earlier lease with the same id. The owner
  // must ask before it reports the change, and then clear the checkpoint.
  [[nodiscard]] bool IsStaleCheckpoint(LeaseId id, const Lease& lease) const;
  // The owner reports each change of the table. `lease` is null if it was revoked.
  void OnChange(LeaseId id, const Lease* lease, uint64_t now_ms);

  enum class Renewal : uint8_t {
    kRenewed,       // acknowledge the renewal now
    kClearsFirst,   // propose a checkpoint of remainder 0, and acknowledge once it is applied
    kAwaitsRevoke,  // a revoke is in flight: reply according to its outcome
    kNotFound,
  };
  [[nodiscard]] Renewal Renew(LeaseId id, uint64_t now_ms);

  [[nodiscard]] bool HasExpired(uint64_t now_ms) const {
    return !by_deadline_.empty() && by_deadline_.begin()->first <= now_ms;
  }
  // Returns at most `step_leases_max` expired leases that are not being revoked yet. Their
  // keepalives wait from now on. If there are none, the command is empty. A lease for which
  // `is_being_renewed` returns true does not expire; its timer starts again.
  [[nodiscard]] LeaseRevokeOp TakeExpired(
      uint64_t now_ms, const std::function<bool(LeaseId)>& is_being_renewed = nullptr);
  // Called when the proposal was dropped or refused. Its leases may be renewed, or expire again.
  void RevokeDropped(const LeaseRevokeOp& revoke, uint64_t now_ms);

  // A sweep is due after the election, and then once every `checkpoint_every_ms`.
  [[nodiscard]] bool IsSweepDue(uint64_t now_ms) const { return now_ms >= next_sweep_ms_; }
  // Takes one step of the sweep. The first sweep starts the timers. Later ones return the
  // remainders of long leases, which the owner must propose.
  [[nodiscard]] LeaseCheckpointOp Sweep(uint64_t now_ms);
  // Called when that proposal was dropped or refused.
  void CheckpointDropped(const LeaseCheckpointOp& checkpoint);

  // Returns -1 for a lease that does not exist, as TimeToLive does.
  [[nodiscard]] int64_t RemainingS(LeaseId id, uint64_t now_ms) const;

  void CheckInvariants() const;

 private:
  struct Running {
    Running(const Lease& lease, uint64_t now_ms);

    uint64_t deadline_ms = 0;
    bool checkpointing = false;  // a remainder is proposed, but not applied yet
    bool revoking = false;
  };

  // Returns the timer of a lease. If there is none yet, it counts from `since_ms`.
  Running& TimerOf(LeaseId id, const Lease& lease, uint64_t since_ms);
  void Start(LeaseId id, Running* running, uint64_t length_ms, uint64_t now_ms);

  const Options options_;
  const std::function<const Leases&()> leases_;
  uint64_t next_sweep_ms_ = 0;  // 0 until the first sweep has ended
  LeaseId sweep_from_;
  std::map<LeaseId, Running> running_;
  std::set<std::pair<uint64_t, LeaseId>> by_deadline_;  // without leases that are being revoked
};

}  // namespace keel::kv
