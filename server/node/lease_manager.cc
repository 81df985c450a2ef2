#include "server/node/lease_manager.h"

#include <utility>

namespace keel::node {

void LeaseManager::SetTerm(Term term) {
  if (term == term_) return;
  term_ = term;
  clock_.reset();
  is_standby_leader_ = false;
  auto waiters = std::move(waiters_);
  waiters_.clear();
  for (auto& [id, waiting] : waiters) {
    for (LeaseQueryDone& done : waiting) std::move(done)(LeaseQueryResult{});
  }
}

void LeaseManager::OnApplied(Term term) {
  if (term_.IsNone() || term != term_) return;
  is_standby_leader_ = options_.store().standby().has_value();
  if (is_standby_leader_) clock_.reset();
  if (is_standby_leader_ || clock_ != nullptr) return;
  clock_ = std::make_unique<kv::LeaseClock>(
      kv::LeaseClock::Options{.now_ms = options_.clock->MonotonicMs(), .term = term_},
      [this]() -> const auto& { return options_.store().leases().leases(); });
  TickLater();
}

void LeaseManager::OnLease(kv::LeaseId id, const kv::Lease* lease) {
  if (clock_ == nullptr) return;
  if (lease != nullptr && clock_->IsStaleCheckpoint(id, *lease)) ProposeClearing(id, [](auto) {});
  clock_->OnChange(id, lease, options_.clock->MonotonicMs());
  if (lease == nullptr) AnswerWaiters(id);
}

void LeaseManager::TickLater() {
  if (ticking_) return;
  ticking_ = true;
  options_.apply->PostAfter(options_.tick_ms * 1000, [this] {
    ticking_ = false;
    if (clock_ == nullptr) return;
    Tick();
    TickLater();
  });
}

void LeaseManager::Tick() {
  if (!sweeping_) Sweep();
  const uint64_t now_ms = options_.clock->MonotonicMs();
  kv::LeaseRevokeOp revoke = clock_->TakeExpired(now_ms);
  if (!revoke.ids.empty()) {
    options_.counts().leases_expired.Add(revoke.ids.size());
    ProposeRevoke(std::move(revoke));
  }
}

// Each step is a task or a proposal of its own, so that writes are applied between the steps.
void LeaseManager::Sweep() {
  const uint64_t now_ms = options_.clock->MonotonicMs();
  sweeping_ = clock_ != nullptr && clock_->IsSweepDue(now_ms);
  if (!sweeping_) return;
  const kv::LeaseCheckpointOp checkpoint = clock_->Sweep(now_ms);
  if (checkpoint.remainders.empty()) return options_.apply->Post([this] { Sweep(); });
  options_.propose(checkpoint, term_, [this, checkpoint](const ProposalOutcome& outcome) {
    if (std::holds_alternative<Dropped>(outcome) && clock_ != nullptr) {
      clock_->CheckpointDropped(checkpoint);
    }
    Sweep();
  });
}

void LeaseManager::ProposeRevoke(kv::LeaseRevokeOp revoke) {
  options_.propose(revoke, term_, [this, revoke](const ProposalOutcome& outcome) {
    // A lease may be renewed again only if its revocation was certainly dropped. In a later term
    // all leases start anew.
    if (!std::holds_alternative<Dropped>(outcome) || clock_ == nullptr) return;
    if (revoke.leader_term != term_) return;
    clock_->RevokeDropped(revoke, options_.clock->MonotonicMs());
    for (const kv::LeaseId id : revoke.ids) AnswerWaiters(id);
  });
}

uint64_t LeaseManager::TtlOf(kv::LeaseId id) const {
  const auto& leases = options_.store().leases().leases();
  const auto found = leases.find(id);
  return found == leases.end() ? 0 : found->second.ttl_s;
}

LeaseQueryResult LeaseManager::Renewed(kv::LeaseId id) {
  const uint64_t ttl_s = TtlOf(id);
  if (ttl_s == 0) return {.led = true};
  options_.counts().leases_renewed.Add();
  return {.led = true, .found = true, .seconds = ttl_s};
}

void LeaseManager::Renew(kv::LeaseId id, LeaseQueryDone done) {
  if (clock_ == nullptr) return std::move(done)(LeaseQueryResult{});
  switch (clock_->Renew(id, options_.clock->MonotonicMs())) {
    case kv::LeaseClock::Renewal::kRenewed:
      return std::move(done)(Renewed(id));
    case kv::LeaseClock::Renewal::kClearsFirst:
      return Clear(id, std::move(done));
    case kv::LeaseClock::Renewal::kAwaitsRevoke:
      waiters_[id].push_back(std::move(done));
      return;
    case kv::LeaseClock::Renewal::kNotFound:
      return std::move(done)(LeaseQueryResult{.led = true});
  }
}

void LeaseManager::ProposeClearing(kv::LeaseId id, ProposalDone done) {
  kv::LeaseCheckpointOp clearing;
  clearing.remainders.push_back({.id = id});
  options_.propose(std::move(clearing), term_, std::move(done));
}

void LeaseManager::Clear(kv::LeaseId id, LeaseQueryDone done) {
  ProposeClearing(id, [this, id, done = std::move(done)](const ProposalOutcome& outcome) mutable {
    if (!std::holds_alternative<Applied>(outcome)) {
      return std::move(done)(LeaseQueryResult{});
    }
    std::move(done)(Renewed(id));
  });
}

// Called when a revocation was applied or dropped. Renewing again gives each waiting client the
// result.
void LeaseManager::AnswerWaiters(kv::LeaseId id) {
  const auto found = waiters_.find(id);
  if (found == waiters_.end()) return;
  std::vector<LeaseQueryDone> waiting = std::move(found->second);
  waiters_.erase(found);
  for (LeaseQueryDone& done : waiting) Renew(id, std::move(done));
}

LeaseQueryResult LeaseManager::Remaining(kv::LeaseId id) const {
  if (is_standby_leader_) return {.led = true, .found = TtlOf(id) != 0, .seconds = TtlOf(id)};
  if (clock_ == nullptr) return {};
  const int64_t left_s = clock_->RemainingS(id, options_.clock->MonotonicMs());
  if (left_s < 0) return {.led = true};
  return {.led = true, .found = true, .seconds = static_cast<uint64_t>(left_s)};
}

}  // namespace keel::node
