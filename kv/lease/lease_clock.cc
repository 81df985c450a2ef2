#include "kv/lease/lease_clock.h"

#include <algorithm>

#include "base/mutant.h"

namespace keel::kv {

namespace {

uint64_t DeadlineMs(uint64_t length_ms, uint64_t now_ms) {
  return now_ms + (KEEL_MUTANT(kLeaseEndsEarly) ? length_ms * 2 / 3 : length_ms);
}

}  // namespace

LeaseClock::Running::Running(const Lease& lease, uint64_t now_ms)
    : deadline_ms(
          DeadlineMs((lease.remaining_s != 0 ? lease.remaining_s : lease.ttl_s) * 1000, now_ms)) {}

LeaseClock::LeaseClock(const Options& options, std::function<const Leases&()> leases)
    : options_(options), leases_(std::move(leases)) {}

LeaseClock::Running& LeaseClock::TimerOf(LeaseId id, const Lease& lease, uint64_t since_ms) {
  const auto [at, is_new] = running_.try_emplace(id, lease, since_ms);
  if (is_new) by_deadline_.insert({at->second.deadline_ms, id});
  return at->second;
}

void LeaseClock::Start(LeaseId id, Running* running, uint64_t length_ms, uint64_t now_ms) {
  by_deadline_.erase({running->deadline_ms, id});
  running->deadline_ms = DeadlineMs(length_ms, now_ms);
  by_deadline_.insert({running->deadline_ms, id});
}

bool LeaseClock::IsStaleCheckpoint(LeaseId id, const Lease& lease) const {
  if (lease.remaining_s == 0) return false;
  const auto found = running_.find(id);
  return found != running_.end() && !found->second.checkpointing;
}

void LeaseClock::OnChange(LeaseId id, const Lease* lease, uint64_t now_ms) {
  if (lease != nullptr) {
    Running& running = TimerOf(id, *lease, now_ms);
    if (lease->remaining_s != 0) running.checkpointing = false;
  } else if (const auto removed = running_.extract(id)) {
    by_deadline_.erase({removed.mapped().deadline_ms, id});
  }
}

LeaseClock::Renewal LeaseClock::Renew(LeaseId id, uint64_t now_ms) {
  const auto found = leases_().find(id);
  if (found == leases_().end()) return Renewal::kNotFound;
  const Lease& lease = found->second;
  Running& running = TimerOf(id, lease, options_.now_ms);
  if (running.revoking && !KEEL_MUTANT(kRenewsWhileRevoking57)) return Renewal::kAwaitsRevoke;
  Start(id, &running, lease.ttl_s * 1000, now_ms);
  if ((lease.remaining_s != 0 || running.checkpointing) && !KEEL_MUTANT(kLateClearing57)) {
    return Renewal::kClearsFirst;
  }
  return Renewal::kRenewed;
}

LeaseRevokeOp LeaseClock::TakeExpired(uint64_t now_ms,
                                      const std::function<bool(LeaseId)>& is_being_renewed) {
  LeaseRevokeOp revoke{.ids = {}, .leader_term = options_.term};
  while (HasExpired(now_ms) && revoke.ids.size() < options_.step_leases_max) {
    const LeaseId id = by_deadline_.begin()->second;
    if (is_being_renewed && is_being_renewed(id)) {
      Start(id, &running_.at(id), std::max<uint64_t>(leases_().at(id).ttl_s, 1) * 1000, now_ms);
      continue;
    }
    by_deadline_.erase(by_deadline_.begin());
    running_.at(id).revoking = true;
    revoke.ids.push_back(id);
  }
  return revoke;
}

void LeaseClock::RevokeDropped(const LeaseRevokeOp& revoke, uint64_t now_ms) {
  for (const LeaseId id : revoke.ids) {
    const auto found = running_.find(id);
    if (found == running_.end() || !found->second.revoking) continue;
    found->second.revoking = false;
    Start(id, &found->second, 0, now_ms);
  }
}

LeaseCheckpointOp LeaseClock::Sweep(uint64_t now_ms) {
  LeaseCheckpointOp checkpoint;
  const Leases& leases = leases_();
  const bool is_first = next_sweep_ms_ == 0;
  auto at = leases.lower_bound(sweep_from_);
  for (size_t left = options_.step_leases_max; left > 0 && at != leases.end(); --left, ++at) {
    Running& running = TimerOf(at->first, at->second, options_.now_ms);
    if (is_first || at->second.ttl_s * 1000 <= options_.checkpoint_every_ms) continue;
    if (running.checkpointing || running.revoking || running.deadline_ms <= now_ms) continue;
    running.checkpointing = true;
    // Rounded up, because a lease may live too long but never too short.
    const uint64_t remaining_s = (running.deadline_ms - now_ms + 999) / 1000;
    checkpoint.remainders.push_back({.id = at->first, .remaining_s = remaining_s});
  }
  sweep_from_ = at == leases.end() ? LeaseId() : at->first;
  if (at == leases.end()) next_sweep_ms_ = now_ms + options_.checkpoint_every_ms;
  return checkpoint;
}

void LeaseClock::CheckpointDropped(const LeaseCheckpointOp& checkpoint) {
  for (const auto& remainder : checkpoint.remainders) {
    const auto found = running_.find(remainder.id);
    if (found != running_.end()) found->second.checkpointing = false;
  }
}

int64_t LeaseClock::RemainingS(LeaseId id, uint64_t now_ms) const {
  const auto lease = leases_().find(id);
  if (lease == leases_().end()) return -1;
  const auto timer = running_.find(id);
  const uint64_t deadline_ms =
      (timer != running_.end() ? timer->second : Running(lease->second, options_.now_ms))
          .deadline_ms;
  return deadline_ms <= now_ms ? 0 : static_cast<int64_t>((deadline_ms - now_ms) / 1000);
}

}  // namespace keel::kv
