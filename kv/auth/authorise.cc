#include "kv/auth/authorise.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "base/mutant.h"
#include "kv/command/traits.h"
#include "kv/index/layout.h"

namespace keel::kv {

namespace {

using Access = AuthState::Access;

// Returns whether the user may write every key that is attached to the lease. A user who may not do
// so cannot revoke the lease, and so cannot attach more keys to it. This is etcd's rule, but here
// it also applies within transactions.
Result<bool> MayWriteAttached(const AuthScope& scope, const std::string& user, LeaseId id) {
  if (id.IsNone() || scope.auth->IsRoot(user)) return true;
  // Only an existing lease has an end record, which keeps the search from passing tombstones.
  const std::string key = layout::NumberKey(Family::kLeases, id.value());
  std::string lease;
  KEEL_ASSIGN_OR_RETURN(const bool exists, scope.engine->Get(key, &lease));
  if (!exists) return true;
  return MayAccessAttached(scope, scope.engine->Iterate({}).get(), user, id, Access::kWrite);
}

// Checks the keys of a user's operations, and collects the leases whose keys the user must be
// allowed to write.
struct KeyCheck {
  [[nodiscard]] bool MayRun(const OpTraits& op) {
    if (op.nested != nullptr) return MayRun(*op.nested) || KEEL_MUTANT(kNestedUnchecked63);
    if (!op.lease.IsNone()) leases.insert(op.lease);
    const KeyRange keys = op.keys.ToRange();
    return (!op.reads || auth.Permits(user, keys, Access::kRead)) &&
           (!op.Writes() || auth.Permits(user, keys, Access::kWrite));
  }
  [[nodiscard]] bool MayRun(const TxnOp& txn) {
    const auto may_run = [this](const OpTraits& op) { return MayRun(op); };
    return std::ranges::all_of(txn.compares, may_run, TraitsOfCompare) &&
           std::ranges::all_of(txn.success, may_run, TraitsOfOp) &&
           std::ranges::all_of(txn.failure, may_run, TraitsOfOp);
  }

  const AuthState& auth;
  const std::string& user;
  std::set<LeaseId> leases = {};
};

}  // namespace

Result<bool> MayAccessAttached(const AuthScope& scope, EngineIterator* iterator,
                               const std::string& user, LeaseId id, AuthState::Access access) {
  const std::string prefix = layout::NumberKey(Family::kAttached, id.value());
  for (iterator->Seek(layout::AttachedBegin(id));
       iterator->Valid() && iterator->key().starts_with(prefix);) {
    const auto permitted =
        scope.auth->FindPermitted(user, iterator->key().substr(prefix.size()), access);
    if (!permitted.has_value() || permitted->IsOpen()) return permitted.has_value();
    iterator->Seek(prefix + permitted->end);
  }
  KEEL_RETURN_IF_ERROR(iterator->status());
  return true;
}

Result<KvError> AuthoriseCommand(const Command& command, const AuthScope& scope) {
  const Origin& origin = command.origin;
  const Operation& operation = command.operation;
  if (!scope.auth->enabled() || origin.IsCluster()) return KvError::kNone;
  // Only root lifts a fence, because two clusters could then take writes.
  if (const auto* op = std::get_if<FenceOp>(&operation);
      op != nullptr && op->fence != Fence::kNone && scope.auth->IsStandby(origin.user)) {
    return scope.auth->CheckUser(origin);
  }
  const CommandTraits traits = TraitsOfCommand(operation);
  if (!traits.is_for_every_user) return scope.auth->CheckRoot(origin);
  if (const KvError refused = scope.auth->CheckUser(origin); refused != KvError::kNone) {
    return refused;
  }
  KeyCheck check{.auth = *scope.auth, .user = origin.user};
  bool may = (!traits.op.has_value() || check.MayRun(*traits.op)) &&
             (traits.txn == nullptr || check.MayRun(*traits.txn));
  // A user who may only write rows must obey their constraints.
  if (const auto* op = std::get_if<TableOp>(&operation);
      op != nullptr && op->action == TableAction::kDrop &&
      (op->indexes.empty() || op->indexes.front().is_unique)) {
    may =
        may && scope.auth->Permits(origin.user, {.begin = DefinitionKey(op->name)}, Access::kWrite);
  }
  std::set<LeaseId>& leases = check.leases;
  leases.insert(traits.revoked_leases.begin(), traits.revoked_leases.end());
  for (auto id = leases.begin(); may && scope.engine != nullptr && id != leases.end(); ++id) {
    KEEL_ASSIGN_OR_RETURN(may, MayWriteAttached(scope, origin.user, *id));
  }
  return may ? KvError::kNone : KvError::kPermissionDenied;
}

KvError AuthoriseKeys(const AuthState& auth, const Origin& origin, const TxnOp& txn) {
  if (!auth.enabled() || origin.IsCluster()) return KvError::kNone;
  if (const KvError refused = auth.CheckUser(origin); refused != KvError::kNone) return refused;
  KeyCheck check{.auth = auth, .user = origin.user};
  return check.MayRun(txn) ? KvError::kNone : KvError::kPermissionDenied;
}

}  // namespace keel::kv
