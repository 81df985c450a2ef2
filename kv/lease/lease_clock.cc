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
    : ttl_ms(lease.ttl_s * 1000),
      deadline_ms(DeadlineMs(lease.remaining_s != 0 ? lease.remaining_s * 1000 : ttl_ms, now_ms)),
      checkpointed(lease.remaining_s != 0) {}

// A new leader answers no write until its clock exists. So both trees are filled in their order,
// which needs no search.
LeaseClock::LeaseClock(const Options& options, const std::map<LeaseId, Lease>& leases)
    : options_(options), next_checkpoint_ms_(options.now_ms + options.checkpoint_every_ms) {
  std::vector<std::pair<uint64_t, LeaseId>> deadlines;
  deadlines.reserve(leases.size());
  for (const auto& [id, lease] : leases) {
    const auto added = running_.emplace_hint(running_.end(), id, Running(lease, options.now_ms));
    deadlines.emplace_back(added->second.deadline_ms, id);
  }
  if (!std::is_sorted(deadlines.begin(), deadlines.end())) {
    std::sort(deadlines.begin(), deadlines.end());
  }
  by_deadline_.insert(deadlines.begin(), deadlines.end());
}

void LeaseClock::Start(LeaseId id, Running* running, uint64_t length_ms, uint64_t now_ms) {
  by_deadline_.erase({running->deadline_ms, id});
  running->deadline_ms = DeadlineMs(length_ms, now_ms);
  by_deadline_.insert({running->deadline_ms, id});
}

void LeaseClock::Granted(LeaseId id, const Lease& lease, uint64_t now_ms) {
  const Running running(lease, now_ms);
  const auto [at, is_new] = running_.try_emplace(id, running);
  if (!is_new) by_deadline_.erase({std::exchange(at->second, running).deadline_ms, id});
  by_deadline_.insert({running.deadline_ms, id});
}

void LeaseClock::Revoked(LeaseId id) {
  const auto found = running_.find(id);
  if (found == running_.end()) return;
  by_deadline_.erase({found->second.deadline_ms, id});
  running_.erase(found);
}

void LeaseClock::Checkpointed(LeaseId id, uint64_t remaining_s) {
  const auto found = running_.find(id);
  if (found != running_.end()) found->second.checkpointed = remaining_s != 0;
}

LeaseClock::Renewal LeaseClock::Renew(LeaseId id, uint64_t now_ms) {
  const auto found = running_.find(id);
  if (found == running_.end()) return Renewal::kNotFound;
  Running& running = found->second;
  if (running.revoking && !KEEL_MUTANT(kRenewsWhileRevoking57)) return Renewal::kAwaitsRevoke;
  Start(id, &running, running.ttl_ms, now_ms);
  if (running.checkpointed && !KEEL_MUTANT(kLateClearing57)) return Renewal::kClearsFirst;
  return Renewal::kRenewed;
}

LeaseRevokeOp LeaseClock::TakeExpired(uint64_t now_ms) {
  LeaseRevokeOp revoke{.ids = {}, .leader_term = options_.term};
  while (!by_deadline_.empty() && revoke.ids.size() < options_.revokes_max) {
    const auto [deadline_ms, id] = *by_deadline_.begin();
    if (deadline_ms > now_ms) break;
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

LeaseCheckpointOp LeaseClock::TakeCheckpoints(uint64_t now_ms) {
  LeaseCheckpointOp checkpoint;
  if (now_ms < next_checkpoint_ms_) return checkpoint;
  next_checkpoint_ms_ = now_ms + options_.checkpoint_every_ms;
  for (const auto& [id, running] : running_) {
    const bool is_long = running.ttl_ms > options_.checkpoint_every_ms;
    if (!is_long || running.revoking || running.deadline_ms <= now_ms) continue;
    // Rounded up, because a lease may live too long but never too short.
    const uint64_t remaining_s = (running.deadline_ms - now_ms + 999) / 1000;
    checkpoint.remainders.push_back({.id = id, .remaining_s = remaining_s});
  }
  return checkpoint;
}

int64_t LeaseClock::RemainingS(LeaseId id, uint64_t now_ms) const {
  const auto found = running_.find(id);
  if (found == running_.end()) return -1;
  const uint64_t deadline_ms = found->second.deadline_ms;
  return deadline_ms <= now_ms ? 0 : static_cast<int64_t>((deadline_ms - now_ms) / 1000);
}

}  // namespace keel::kv
