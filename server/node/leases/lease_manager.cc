#include "server/node/leases/lease_manager.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "server/node/messages/envelope.h"

namespace keel::node {

void LeaseManager::SetTerm(Term term) {
  if (term == term_) return;
  term_ = term;
  clock_.reset();
  sweeping_ = false;
  for (auto& [index, task] : std::exchange(awaiting_apply_, {})) std::move(task)();
  FinishRevoke();
}

void LeaseManager::OnAppended(std::span<const raft::Entry> entries) {
  for (const raft::Entry& entry : entries) {
    appended_ = entry.index;
    if (entry.kind != raft::EntryKind::kCommand) continue;
    const std::optional<Envelope> envelope = DecodeEnvelope(entry.payload.view());
    if (!envelope.has_value()) continue;
    const std::optional<kv::LeaseRevokeOp> revoke = kv::DecodeLeaseRevoke(envelope->command);
    if (!revoke.has_value() || !revoke->leader_term.IsNone()) continue;
    for (const kv::LeaseId id : revoke->ids) unapplied_revokes_[id] = entry.index;
  }
}

void LeaseManager::OnApplied(LeaseUpdate update) {
  applied_ = update.applied.index;
  applied_term_ = update.applied.term;
  mode_ = update.mode;
  is_corrupt_ = update.is_corrupt;
  if (mode_ != LeaseMode::kRunning) {
    clock_.reset();
    sweeping_ = false;
  }
  if (update.table.has_value()) leases_ = std::move(*update.table);
  for (const LeaseUpdate::Change& change : update.changes) ApplyChange(change);
  std::erase_if(unapplied_revokes_, [this](const auto& one) { return one.second <= applied_; });
  if (clock_ == nullptr && mode_ == LeaseMode::kRunning && !term_.IsNone() &&
      update.applied.term == term_) {
    clock_ = std::make_unique<kv::LeaseClock>(
        kv::LeaseClock::Options{.now_ms = options_.clock->MonotonicMs(), .term = term_},
        [this]() -> const auto& { return leases_; });
    TickLater();
  }
  while (!awaiting_apply_.empty() && awaiting_apply_.begin()->first <= applied_) {
    std::move(awaiting_apply_.extract(awaiting_apply_.begin()).mapped())();
  }
}

void LeaseManager::ApplyChange(const LeaseUpdate::Change& change) {
  const kv::Lease* const lease = change.lease.has_value() ? &*change.lease : nullptr;
  if (lease != nullptr) {
    leases_[change.id] = *lease;
  } else {
    leases_.erase(change.id);
  }
  if (clock_ == nullptr) return;
  if (lease != nullptr && clock_->IsStaleCheckpoint(change.id, *lease)) {
    ClearStaleCheckpoint(change.id);
  }
  clock_->OnChange(change.id, lease, options_.clock->MonotonicMs());
}

// ---- requests ----

void LeaseManager::Renew(kv::LeaseId id, LeaseQueryDone done) {
  ++open_renewals_[id];
  LeaseQueryDone finish = [this, id, done = std::move(done)](LeaseQueryResult result) mutable {
    if (--open_renewals_[id] == 0) open_renewals_.erase(id);
    std::move(done)(result);
  };
  AwaitLease(id, [this, id, finish = std::move(finish)](bool is_ready) mutable {
    if (is_ready) return RestartTimer(id, std::move(finish));
    // The holder is alive and will try again. It is not its fault if this leader is overloaded.
    if (clock_ != nullptr) (void)clock_->Renew(id, options_.clock->MonotonicMs());
    std::move(finish)(LeaseQueryResult{});
  });
}

void LeaseManager::GetRemaining(kv::LeaseId id, LeaseQueryDone done) {
  AwaitLease(id, [this, id, done = std::move(done)](bool is_ready) mutable {
    std::move(done)(is_ready ? Remaining(id) : LeaseQueryResult{});
  });
}

// A leader that was paused or cut off may not know that another one leads, so it asks a majority
// first. And a follower may already have acknowledged a grant or a revocation that this node has
// not applied.
void LeaseManager::AwaitLease(kv::LeaseId id, OnceCallback<bool> then) {
  options_.confirm(
      [this, id, term = term_, then = std::move(then)](std::optional<Index> commit) mutable {
        if (!commit.has_value() || term.IsNone() || term != term_) return std::move(then)(false);
        const bool is_current = applied_term_ == term_ && leases_.contains(id) &&
                                !unapplied_revokes_.contains(id) &&
                                !KEEL_MUTANT(kRenewalWaitsForApply72);
        if (is_current) return std::move(then)(true);
        if (!HasRoomToWait()) return std::move(then)(false);
        AwaitApplied(*commit, [this, term, then = std::move(then)]() mutable {
          std::move(then)(term == term_);
        });
      });
}

void LeaseManager::AwaitApplied(Index index, Task task) {
  if (index <= applied_) return std::move(task)();
  awaiting_apply_.emplace(index, std::move(task));
}

bool LeaseManager::HasRoomToWait() const {
  return awaiting_apply_.size() + awaiting_revoke_.size() < options_.waiting_max;
}

void LeaseManager::RestartTimer(kv::LeaseId id, LeaseQueryDone done) {
  if (mode_ == LeaseMode::kHeld && !term_.IsNone()) return std::move(done)(Renewed(id));
  if (clock_ == nullptr) return std::move(done)(LeaseQueryResult{});
  switch (clock_->Renew(id, options_.clock->MonotonicMs())) {
    case kv::LeaseClock::Renewal::kRenewed:
      return std::move(done)(Renewed(id));
    case kv::LeaseClock::Renewal::kClearsFirst:
      // The next leader would continue from the checkpoint, so this one can promise nothing.
      if (is_corrupt_) return std::move(done)(LeaseQueryResult{});
      return ProposeClearing(id, [this, id, done = std::move(done)](bool is_cleared) mutable {
        std::move(done)(is_cleared ? Renewed(id) : LeaseQueryResult{});
      });
    case kv::LeaseClock::Renewal::kAwaitsRevoke:
      if (!HasRoomToWait()) return std::move(done)(LeaseQueryResult{});
      awaiting_revoke_.emplace_back(
          [this, id, done = std::move(done)]() mutable { RestartTimer(id, std::move(done)); });
      return;
    case kv::LeaseClock::Renewal::kNotFound:
      return std::move(done)(LeaseQueryResult{.led = true});
  }
}

uint64_t LeaseManager::TtlOf(kv::LeaseId id) const {
  const auto found = leases_.find(id);
  return found == leases_.end() ? 0 : found->second.ttl_s;
}

LeaseQueryResult LeaseManager::Renewed(kv::LeaseId id) {
  const uint64_t ttl_s = TtlOf(id);
  if (ttl_s == 0) return {.led = true};
  options_.counts().leases_renewed.Add();
  return {.led = true, .found = true, .seconds = ttl_s};
}

LeaseQueryResult LeaseManager::Remaining(kv::LeaseId id) const {
  if (mode_ != LeaseMode::kRunning)
    return {.led = true, .found = TtlOf(id) != 0, .seconds = TtlOf(id)};
  if (clock_ == nullptr) return {};
  const int64_t left_s = clock_->RemainingS(id, options_.clock->MonotonicMs());
  if (left_s < 0) return {.led = true};
  return {.led = true, .found = true, .seconds = static_cast<uint64_t>(left_s)};
}

// ---- expiry and checkpoints ----

void LeaseManager::TickLater() {
  if (std::exchange(ticking_, true)) return;
  const uint64_t due_ms = options_.clock->MonotonicMs() + options_.tick_ms;
  options_.node->PostAfter(options_.tick_ms * 1000, [this, due_ms] {
    ticking_ = false;
    if (clock_ == nullptr) return;
    // The store would refuse the proposals, and each would only make the log longer.
    if (!is_corrupt_ || KEEL_MUTANT(kRefusedRevokeForgotten74)) {
      if (!sweeping_) Sweep();
      CheckExpiry(due_ms);
    }
    TickLater();
  });
}

// A leader that is paused or cut off gets no renewals, although their holders send them on time.
// So it revokes leases only after a majority has answered it. If the timer or that answer was late,
// the renewals that have piled up meanwhile get one more tick to arrive.
//
// After a long pause, such as that of all virtual machines of a cluster, the holders have given up
// their requests. They get as long to return as the pause has lasted, up to a limit. Further pauses
// do not extend that, or a leader that is always late would keep every lease alive.
void LeaseManager::CheckExpiry(uint64_t due_ms) {
  constexpr uint64_t kLongPauseMs = 2'000;
  constexpr uint64_t kReturnMsMax = 10'000;
  const uint64_t paused_ms = std::max(options_.clock->MonotonicMs(), due_ms) - due_ms;
  if (paused_ms >= kLongPauseMs && postponed_until_ms_ == 0) {
    postponed_until_ms_ = due_ms + paused_ms + std::min(paused_ms, kReturnMsMax);
  }
  if (expiring_ || due_ms < postponed_until_ms_) return;
  const bool was_postponed = std::exchange(postponed_until_ms_, 0) != 0;
  if (!clock_->HasExpired(due_ms)) return;
  expiring_ = true;
  options_.confirm([this, due_ms, was_postponed, term = term_](std::optional<Index> commit) {
    if (term != term_) return;
    const uint64_t now_ms = options_.clock->MonotonicMs();
    if (!commit.has_value() || clock_ == nullptr) return FinishRevoke();
    if (!was_postponed && now_ms > due_ms + options_.tick_ms) {
      postponed_until_ms_ = std::max(postponed_until_ms_, now_ms + options_.tick_ms);
      return FinishRevoke();
    }
    RevokeExpired(due_ms);
  });
}

// One command revokes a limited number of leases, so the next one follows at once. It keeps the
// same `due_ms`, because a lease that has expired later needs the checks above.
void LeaseManager::RevokeExpired(uint64_t due_ms) {
  const kv::LeaseRevokeOp revoke = clock_->TakeExpired(due_ms, [this](kv::LeaseId id) {
    return open_renewals_.contains(id) && !KEEL_MUTANT(kRenewalWaitsForApply72);
  });
  if (revoke.ids.empty()) return FinishRevoke();
  expiring_ = true;
  options_.counts().leases_expired.Add(revoke.ids.size());
  Propose(revoke, [this, revoke, due_ms](bool is_revoked) {
    // In a later term all leases start anew.
    if (revoke.leader_term != term_) return;
    if (!is_revoked && clock_ != nullptr) {
      clock_->RevokeDropped(revoke, options_.clock->MonotonicMs());
    }
    FinishRevoke();
    if (is_revoked && HasClockOf(revoke.leader_term)) RevokeExpired(due_ms);
  });
}

void LeaseManager::FinishRevoke() {
  expiring_ = false;
  for (Task& task : std::exchange(awaiting_revoke_, {})) std::move(task)();
}

// Each step is a task or a proposal of its own, so that the node does other work between the steps.
void LeaseManager::Sweep() {
  const uint64_t now_ms = options_.clock->MonotonicMs();
  sweeping_ = clock_->IsSweepDue(now_ms);
  if (!sweeping_) return;
  const kv::LeaseCheckpointOp checkpoint = clock_->Sweep(now_ms);
  auto next = [this, checkpoint, term = term_](bool is_saved) {
    if (!HasClockOf(term)) return;
    if (!is_saved) clock_->CheckpointDropped(checkpoint);
    Sweep();
  };
  if (checkpoint.remainders.empty()) return options_.node->Post([next] { next(true); });
  Propose(checkpoint, std::move(next));
}

void LeaseManager::ClearStaleCheckpoint(kv::LeaseId id) {
  ProposeClearing(id, [this, id, term = term_](bool is_cleared) {
    if (is_cleared) return;
    options_.node->PostAfter(options_.tick_ms * 1000, [this, id, term] {
      if (HasClockOf(term)) ClearStaleCheckpoint(id);
    });
  });
}

void LeaseManager::ProposeClearing(kv::LeaseId id, OnceCallback<bool> done) {
  kv::LeaseCheckpointOp clearing;
  clearing.remainders.push_back({.id = id});
  Propose(std::move(clearing), std::move(done));
}

void LeaseManager::Propose(kv::Operation operation, OnceCallback<bool> done) {
  options_.propose(
      std::move(operation), term_,
      [this, term = term_, done = std::move(done)](const ProposalOutcome& outcome) mutable {
        if (const auto* applied = std::get_if<Applied>(&outcome)) {
          return std::move(done)(applied->outcome.error == kv::KvError::kNone ||
                                 KEEL_MUTANT(kRefusedRevokeForgotten74));
        }
        if (std::holds_alternative<Dropped>(outcome) || term != term_) {
          return std::move(done)(false);
        }
        // The proposal has timed out, but it is in this leader's log.
        AwaitApplied(appended_, [done = std::move(done)]() mutable { std::move(done)(false); });
      });
}

}  // namespace keel::node
