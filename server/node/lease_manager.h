// The leader's clock for leases: renews leases for clients, proposes to revoke expired ones, and
// proposes checkpoints of long ones.
//
// The clock runs only while this node leads and has applied an entry of its own term, since only
// then does it know every lease. Each lease then starts with its full time to live, or with the
// remaining time of its last checkpoint. A proposal to revoke leases carries the leader's term and
// is never forwarded (etcd 15247). Each renewal gets exactly one reply: at once, or after the log
// has cleared a checkpoint, or after a pending revocation has been applied or dropped (pitfall 57).
// A standby has no clock: its leases keep their full time until it is promoted.
// LeaseManager belongs to the apply role.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "kv/lease/lease_clock.h"
#include "kv/mvcc/store.h"
#include "server/node/outcome.h"
#include "server/node/roles.h"

namespace keel::node {

class LeaseManager {
 public:
  struct Options {
    Executor* apply = nullptr;
    const Clock* clock = nullptr;
    uint64_t tick_ms = 500;
    // Proposes an operation only if this node still leads in that term. Calls `done` on the apply
    // role.
    std::function<void(kv::Operation, Term, ProposalDone)> propose;
    std::function<const kv::Store&()> store;
    std::function<kv::OperationCounts&()> counts;
  };
  explicit LeaseManager(Options options) : options_(std::move(options)) {}

  // Tells the manager that this node leads in `term`, or, if it is none, that it no longer leads.
  void SetTerm(Term term);
  // Tells the manager that entries up to one of `term` have been applied.
  void OnApplied(Term term);
  void OnLease(kv::LeaseId id, const kv::Lease* lease);

  void Renew(kv::LeaseId id, LeaseQueryDone done);
  [[nodiscard]] LeaseQueryResult Remaining(kv::LeaseId id) const;

 private:
  void TickLater();
  void Tick();
  void Sweep();
  void ProposeRevoke(kv::LeaseRevokeOp revoke);
  void ProposeClearing(kv::LeaseId id, ProposalDone done);
  void Clear(kv::LeaseId id, LeaseQueryDone done);
  void AnswerWaiters(kv::LeaseId id);
  [[nodiscard]] LeaseQueryResult Renewed(kv::LeaseId id);
  [[nodiscard]] uint64_t TtlOf(kv::LeaseId id) const;

  const Options options_;
  Term term_;
  std::unique_ptr<kv::LeaseClock> clock_;
  // Renewals that wait for the result of a revocation.
  std::map<kv::LeaseId, std::vector<LeaseQueryDone>> waiters_;
  bool ticking_ = false;
  bool sweeping_ = false;
  bool is_standby_leader_ = false;
};

}  // namespace keel::node
