// Applies lease commands to one batch: grants, checkpoints, and revokes with the deletion of the
// attached keys.
//
// A refused command has no effect. The object belongs to the apply role and lives for one command.
#pragma once

#include <functional>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/command/outcome.h"
#include "kv/lease/lease_table.h"
#include "kv/store/operation_counts.h"
#include "kv/store/pending_writes.h"

namespace keel::kv {

class LeaseApplier {
 public:
  using OnLease = std::function<void(LeaseId, const Lease*)>;
  struct Parts {
    PendingWrites* pending = nullptr;
    LeaseTable* leases = nullptr;
    Engine* engine = nullptr;
    bool is_full = false;               // an alarm or the quota for all keys stops growth
    OperationCounts* counts = nullptr;  // may be null
    const OnLease* on_lease = nullptr;  // called for each change; may be empty
  };
  explicit LeaseApplier(const Parts& parts) : parts_(parts) {}

  [[nodiscard]] Outcome Grant(const LeaseGrantOp& op, uint64_t owner);
  // `term` is the term of the entry. All earlier changes of the batch must already be in the
  // engine.
  [[nodiscard]] Result<KvError> Revoke(const LeaseRevokeOp& op, Term term);
  void Checkpoint(const LeaseCheckpointOp& op);
  // These two check nothing. A lease that is removed must have no keys.
  void Set(LeaseId id, const Lease& lease);
  void Remove(LeaseId id);

 private:
  Status DeleteKeysOf(LeaseId id);
  void NotifyLeaseChange(LeaseId id) const;

  const Parts parts_;
};

}  // namespace keel::kv
