#include "kv/auth/authorise.h"

#include <algorithm>
#include <string>
#include <vector>

#include "base/mutant.h"
#include "kv/mvcc/layout.h"

namespace keel::kv {

namespace {

using Access = AuthState::Access;

// Returns whether the user may write every key that is attached to the lease. A user who may not do
// so cannot revoke the lease, and so cannot attach more keys to it. This is etcd's rule, but here
// it also applies within transactions.
Result<bool> MayWriteAttached(const AuthScope& scope, const std::string& user, LeaseId id) {
  if (id.IsNone() || scope.auth->IsRoot(user)) return true;
  // Nothing ends the search for the keys of a missing lease.
  const std::string key = scope.layout->NumberKey(Family::kLeases, id.value());
  std::string lease;
  KEEL_ASSIGN_OR_RETURN(const bool exists, scope.engine->Get(key, &lease));
  if (!exists) return true;
  return MayAccessAttached(scope, scope.engine->Iterate({}).get(), user, id, Access::kWrite);
}

Result<bool> MayPut(const AuthScope& scope, const std::string& user, const PutOp& put) {
  const KeyRange key{.begin = put.key, .end = {}};
  if (!scope.auth->Permits(user, key, Access::kWrite)) return false;
  if (put.prev_kv && !scope.auth->Permits(user, key, Access::kRead)) return false;
  return MayWriteAttached(scope, user, put.lease);
}

bool MayDelete(const AuthState& auth, const std::string& user, const DeleteRangeOp& op) {
  if (!auth.Permits(user, op.keys, Access::kWrite)) return false;
  return !op.prev_kv || auth.Permits(user, op.keys, Access::kRead);
}

Result<bool> MayRun(const AuthScope& scope, const std::string& user, const TxnOp& txn) {
  const AuthState& auth = *scope.auth;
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
        KEEL_ASSIGN_OR_RETURN(may, MayPut(scope, user, *put));
      }
      if (const auto* remove = std::get_if<DeleteRangeOp>(&op)) {
        may = MayDelete(auth, user, *remove);
      }
      if (const auto* nested = std::get_if<NestedTxn>(&op)) {
        KEEL_ASSIGN_OR_RETURN(may, MayRun(scope, user, nested->txn.front()));
        may |= KEEL_MUTANT(kNestedUnchecked63);
      }
      if (!may) return false;
    }
  }
  return true;
}

// Revoking a lease deletes its keys, so the user needs permission to write each of them.
Result<bool> MayRevoke(const AuthScope& scope, const std::string& user, const LeaseRevokeOp& op) {
  for (const LeaseId id : op.ids) {
    KEEL_ASSIGN_OR_RETURN(const bool may, MayWriteAttached(scope, user, id));
    if (!may) return false;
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
  const std::string prefix = scope.layout->NumberKey(Family::kAttached, id.value());
  for (iterator->Seek(scope.layout->AttachedBegin(id));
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
  if (const auto* put = std::get_if<PutOp>(&operation)) {
    KEEL_ASSIGN_OR_RETURN(may, MayPut(scope, origin.user, *put));
  }
  if (const auto* remove = std::get_if<DeleteRangeOp>(&operation)) {
    may = MayDelete(*scope.auth, origin.user, *remove);
  }
  if (const auto* txn = std::get_if<TxnOp>(&operation)) {
    KEEL_ASSIGN_OR_RETURN(may, MayRun(scope, origin.user, *txn));
  }
  if (const auto* revoke = std::get_if<LeaseRevokeOp>(&operation)) {
    KEEL_ASSIGN_OR_RETURN(may, MayRevoke(scope, origin.user, *revoke));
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
  const Result<bool> may = MayRun({.auth = &auth}, origin.user, txn);
  return may.ok() && *may ? KvError::kNone : KvError::kPermissionDenied;
}

}  // namespace keel::kv
