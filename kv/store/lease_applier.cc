#include "kv/store/lease_applier.h"

#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"

namespace keel::kv {

void LeaseApplier::NotifyLeaseChange(LeaseId id) const {
  if (!*parts_.on_lease) return;
  const auto& all = parts_.leases->leases();
  const auto found = all.find(id);
  (*parts_.on_lease)(id, found == all.end() ? nullptr : &found->second);
}

void LeaseApplier::Set(LeaseId id, const Lease& lease) {
  parts_.leases->Set(id, lease, &parts_.pending->batch());
  NotifyLeaseChange(id);
}

void LeaseApplier::Remove(LeaseId id) {
  parts_.leases->Remove(id, &parts_.pending->batch());
  NotifyLeaseChange(id);
}

Outcome LeaseApplier::Grant(const LeaseGrantOp& op, uint64_t owner) {
  if (parts_.is_full) return {.error = KvError::kNoSpace};
  if (parts_.leases->Contains(op.id)) return {.error = KvError::kLeaseExists};
  Set(op.id, {.ttl_s = op.ttl_s, .owner = owner});
  if (parts_.counts != nullptr) parts_.counts->leases_granted.Add();
  return {.answer = LeaseResult{.id = op.id, .ttl_s = op.ttl_s}};
}

Status LeaseApplier::DeleteKeysOf(LeaseId id) {
  const auto at = parts_.engine->Iterate({});
  const std::string prefix = layout::NumberKey(Family::kAttached, id.value());
  for (at->Seek(layout::AttachedBegin(id)); at->Valid() && at->key().starts_with(prefix);
       at->Next()) {
    KEEL_ASSIGN_OR_RETURN(const bool deleted,
                          parts_.pending->Delete(at->key().substr(prefix.size())));
    KEEL_CHECK(deleted) << "a missing key is attached to a lease";
    parts_.pending->CountPassedKeys(1);
    if (parts_.pending->is_step_full()) KEEL_RETURN_IF_ERROR(parts_.pending->WriteStep());
  }
  return at->status();
}

Result<KvError> LeaseApplier::Revoke(const LeaseRevokeOp& op, Term term) {
  const bool by_leader = !op.leader_term.IsNone();
  // A deposed leader may have used an outdated clock, and the lease may have been renewed since.
  if (by_leader && op.leader_term != term && !KEEL_MUTANT(kStaleRevoke34)) {
    return KvError::kStaleLeader;
  }
  if (!by_leader && (op.ids.size() != 1 || !parts_.leases->Contains(op.ids.front()))) {
    return KvError::kLeaseNotFound;
  }
  for (const LeaseId id : op.ids) {
    if (!parts_.leases->Contains(id)) continue;
    KEEL_RETURN_IF_ERROR(DeleteKeysOf(id));
    Remove(id);
    if (parts_.counts != nullptr) parts_.counts->leases_revoked.Add();
    // The keys of each lease are deleted at a revision of their own, as if the leases had been
    // revoked separately.
    parts_.pending->EndCommand();
  }
  return KvError::kNone;
}

void LeaseApplier::Checkpoint(const LeaseCheckpointOp& op) {
  for (const auto& remainder : op.remainders) {
    const auto found = parts_.leases->leases().find(remainder.id);
    if (found == parts_.leases->leases().end()) continue;
    Lease lease = found->second;
    lease.remaining_s = std::min(remainder.remaining_s, lease.ttl_s);
    Set(remainder.id, lease);
  }
}

}  // namespace keel::kv
