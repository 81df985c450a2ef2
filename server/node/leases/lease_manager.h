// The leader's clock for leases: renews leases for clients, proposes to revoke expired ones, and
// proposes checkpoints of long ones.
//
// The manager belongs to the node role and has its own copy of the table of leases, so a slow
// command or disk delays no renewal (pitfall 72). A request waits for the apply role only if that
// copy may be out of date for its lease. No lease expires while a renewal of it waits.
//
// The clock runs only while this node leads and has applied an entry of its own term, since only
// then does it know every lease. Each lease then starts with its full time to live, or with the
// remaining time of its last checkpoint. A proposal to revoke leases carries the leader's term and
// is never forwarded (etcd 15247). Each renewal gets exactly one reply: at once, or after the log
// has cleared a checkpoint, or after a pending revocation has succeeded or failed (pitfall 57).
// There is no clock in a standby, in a fenced cluster and while leases are held
// (kv/store/switchover.h): leases keep their full time. Only held leases can be renewed.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "base/clock.h"
#include "kv/lease/lease_clock.h"
#include "kv/store/operation_counts.h"
#include "server/node/messages/outcome.h"
#include "server/node/messages/roles.h"

namespace keel::node {

enum class LeaseMode : uint8_t {
  kRunning,
  kHeld,     // no lease expires
  kStopped,  // no lease expires, and none is renewed
};

// Tells the LeaseManager about a batch of applied entries.
struct LeaseUpdate {
  struct Change {
    kv::LeaseId id;
    std::optional<kv::Lease> lease;  // none: it was revoked
  };
  raft::Position applied;
  // The whole table, instead of `changes`, in the first update after a start or a snapshot.
  std::optional<kv::LeaseClock::Leases> table;
  std::vector<Change> changes;
  LeaseMode mode = LeaseMode::kRunning;
  bool is_corrupt = false;  // the CORRUPT alarm is raised, so the store refuses all commands
};

class LeaseManager {
 public:
  // Gets the commit index, or nothing if no majority has confirmed the leader.
  using Confirmed = OnceCallback<std::optional<Index>>;
  struct Options {
    Executor* node = nullptr;
    const Clock* clock = nullptr;
    uint64_t tick_ms = 500;
    // Requests that wait for the apply role or for a revocation. Further ones fail at once.
    size_t waiting_max = 65'536;
    // Proposes an operation only if this node still leads in that term, and calls back later.
    std::function<void(kv::Operation, Term, ProposalDone)> propose;
    // Asks a majority whether it follows the leader, and calls back later.
    std::function<void(Confirmed)> confirm;
    std::function<kv::OperationCounts&()> counts;
  };
  explicit LeaseManager(Options options) : options_(std::move(options)) {}

  // Tells the manager that this node leads in `term`, or, if it is none, that it no longer leads.
  void SetTerm(Term term);
  // Tells the manager which entries this node has appended as the leader.
  void OnAppended(std::span<const raft::Entry> entries);
  void OnApplied(LeaseUpdate update);

  // Renew and GetRemaining call `done` only after they have returned.
  void Renew(kv::LeaseId id, LeaseQueryDone done);
  void GetRemaining(kv::LeaseId id, LeaseQueryDone done);

  void CheckInvariants() const;

 private:
  // Calls `then` with true once the clock can answer for this lease, or with false.
  void AwaitLease(kv::LeaseId id, OnceCallback<bool> then);
  // Runs `task` once `index` is applied, or when the leadership ends.
  void AwaitApplied(Index index, Task task);
  [[nodiscard]] bool HasRoomToWait() const;
  void RestartTimer(kv::LeaseId id, LeaseQueryDone done);
  [[nodiscard]] LeaseQueryResult Renewed(kv::LeaseId id);
  [[nodiscard]] LeaseQueryResult Remaining(kv::LeaseId id) const;
  [[nodiscard]] uint64_t TtlOf(kv::LeaseId id) const;

  void ApplyChange(const LeaseUpdate::Change& change);
  void TickLater();
  void CheckExpiry(uint64_t due_ms);
  void RevokeExpired(uint64_t due_ms);
  void FinishRevoke();
  void Sweep();
  void ClearStaleCheckpoint(kv::LeaseId id);
  void ProposeClearing(kv::LeaseId id, OnceCallback<bool> done);
  // Calls `done` when the operation can no longer take effect in this term: with true if it is
  // known to have succeeded.
  void Propose(kv::Operation operation, OnceCallback<bool> done);
  [[nodiscard]] bool HasClockOf(Term term) const { return clock_ != nullptr && term == term_; }

  const Options options_;
  Term term_;
  std::unique_ptr<kv::LeaseClock> clock_;

  // The state after the last update.
  Index applied_;
  Term applied_term_;
  kv::LeaseClock::Leases leases_;
  LeaseMode mode_ = LeaseMode::kRunning;
  bool is_corrupt_ = false;

  Index appended_;
  // Leases that a client revokes in an entry that is not applied yet, with that entry's index.
  std::map<kv::LeaseId, Index> unapplied_revokes_;
  std::map<kv::LeaseId, size_t> open_renewals_;  // their number for each lease
  std::multimap<Index, Task> awaiting_apply_;
  std::vector<Task> awaiting_revoke_;
  bool ticking_ = false;
  bool sweeping_ = false;
  bool expiring_ = false;            // only one revocation is under way at a time
  uint64_t postponed_until_ms_ = 0;  // 0: the leases that have expired got no extra time yet
};

}  // namespace keel::node
