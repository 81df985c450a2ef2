#include "kv/auth/authorise.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "base/mutant.h"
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

using LeaseSet = std::set<LeaseId>;

// This function and MayRun add the leases whose keys the user must be allowed to write.
bool MayPut(const AuthState& auth, const std::string& user, const PutOp& put, LeaseSet* leases) {
  const KeyRange key{.begin = put.key, .end = {}};
  if (!put.lease.IsNone()) leases->insert(put.lease);
  return auth.Permits(user, key, Access::kWrite) &&
         (!put.prev_kv || auth.Permits(user, key, Access::kRead));
}

bool MayDelete(const AuthState& auth, const std::string& user, const DeleteRangeOp& op) {
  if (!auth.Permits(user, op.keys, Access::kWrite)) return false;
  return !op.prev_kv || auth.Permits(user, op.keys, Access::kRead);
}

bool MayRun(const AuthState& auth, const std::string& user, const TxnOp& txn, LeaseSet* leases) {
  for (const Compare& compare : txn.compares) {
    if (!auth.Permits(user, compare.keys, Access::kRead)) return false;
  }
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      bool may = true;
      if (const auto* range = std::get_if<RangeRequest>(&op)) {
        may = auth.Permits(user, range->keys, Access::kRead);
      }
      if (const auto* put = std::get_if<PutOp>(&op)) {
        may = MayPut(auth, user, *put, leases);
      }
      if (const auto* remove = std::get_if<DeleteRangeOp>(&op)) {
        may = MayDelete(auth, user, *remove);
      }
      if (const auto* nested = std::get_if<NestedTxn>(&op)) {
        may = MayRun(auth, user, nested->txn.front(), leases);
        may |= KEEL_MUTANT(kNestedUnchecked63);
      }
      if (!may) return false;
    }
  }
  return true;
}

bool Attaches(const TxnOp& txn) {
  const auto attaches = [](const RequestOp& op) {
    if (const auto* put = std::get_if<PutOp>(&op)) return !put->lease.IsNone();
    const auto* nested = std::get_if<NestedTxn>(&op);
    return nested != nullptr && !nested->txn.empty() && Attaches(nested->txn.front());
  };
  return std::any_of(txn.success.begin(), txn.success.end(), attaches) ||
         std::any_of(txn.failure.begin(), txn.failure.end(), attaches);
}

// Returns whether every user may send the command. Its keys are checked apart from this.
bool IsForEveryUser(const Operation& operation) {
  return std::holds_alternative<PutOp>(operation) ||
         std::holds_alternative<DeleteRangeOp>(operation) ||
         std::holds_alternative<TxnOp>(operation) ||
         std::holds_alternative<LeaseGrantOp>(operation) ||
         std::holds_alternative<LeaseRevokeOp>(operation) ||
         std::holds_alternative<SessionOpenOp>(operation) ||
         std::holds_alternative<SessionCloseOp>(operation);
}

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
  if (!IsForEveryUser(operation)) return scope.auth->CheckRoot(origin);
  if (const KvError refused = scope.auth->CheckUser(origin); refused != KvError::kNone) {
    return refused;
  }
  bool may = true;
  LeaseSet leases;
  if (const auto* put = std::get_if<PutOp>(&operation)) {
    may = MayPut(*scope.auth, origin.user, *put, &leases);
  }
  if (const auto* remove = std::get_if<DeleteRangeOp>(&operation)) {
    may = MayDelete(*scope.auth, origin.user, *remove);
  }
  if (const auto* txn = std::get_if<TxnOp>(&operation)) {
    may = MayRun(*scope.auth, origin.user, *txn, &leases);
  }
  // Revoking a lease deletes its keys.
  if (const auto* revoke = std::get_if<LeaseRevokeOp>(&operation)) {
    leases.insert(revoke->ids.begin(), revoke->ids.end());
  }
  for (auto id = leases.begin(); may && scope.engine != nullptr && id != leases.end(); ++id) {
    KEEL_ASSIGN_OR_RETURN(may, MayWriteAttached(scope, origin.user, *id));
  }
  return may ? KvError::kNone : KvError::kPermissionDenied;
}

bool ReadsAttachedKeys(const Command& command) {
  if (const auto* put = std::get_if<PutOp>(&command.operation)) return !put->lease.IsNone();
  if (const auto* txn = std::get_if<TxnOp>(&command.operation)) return Attaches(*txn);
  return std::holds_alternative<LeaseRevokeOp>(command.operation);
}

KvError AuthoriseReads(const AuthState& auth, const Origin& origin, const TxnOp& txn) {
  if (!auth.enabled() || origin.IsCluster()) return KvError::kNone;
  if (const KvError refused = auth.CheckUser(origin); refused != KvError::kNone) return refused;
  LeaseSet none;
  return MayRun(auth, origin.user, txn, &none) ? KvError::kNone : KvError::kPermissionDenied;
}

}  // namespace keel::kv
