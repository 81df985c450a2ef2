#include "kv/auth/authorise.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "base/mutant.h"
#include "kv/command/txn.h"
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
  [[nodiscard]] bool Permits(const KeyRange& keys, Access access) const {
    return auth.Permits(user, keys, access);
  }
  [[nodiscard]] bool MayChange(const KeyRange& keys, bool also_reads) const {
    return Permits(keys, Access::kWrite) && (!also_reads || Permits(keys, Access::kRead));
  }
  [[nodiscard]] bool MayPut(const PutOp& put) {
    if (!put.lease.IsNone()) leases.insert(put.lease);
    return MayChange({.begin = put.key}, put.prev_kv);
  }
  [[nodiscard]] bool MayRun(const RequestOp& op) {
    if (const auto* get = std::get_if<RangeRequest>(&op)) return Permits(get->keys, Access::kRead);
    if (const auto* put = std::get_if<PutOp>(&op)) return MayPut(*put);
    if (const auto* add = std::get_if<AddOp>(&op)) return MayChange({.begin = add->key}, true);
    if (const auto* remove = std::get_if<DeleteRangeOp>(&op)) {
      return MayChange(remove->keys, remove->prev_kv);
    }
    if (const std::optional<RowAccess> rows = FindRowAccess(op))
      return rows->writes ? MayChange(rows->keys, rows->reads) : Permits(rows->keys, Access::kRead);
    const auto* nested = std::get_if<NestedTxn>(&op);
    return nested == nullptr || MayRun(nested->txn.front()) || KEEL_MUTANT(kNestedUnchecked63);
  }
  [[nodiscard]] bool MayRun(const TxnOp& txn) {
    const auto may_read = [this](const Compare& compare) {
      return Permits(compare.keys, Access::kRead);
    };
    const auto may_run = [this](const RequestOp& op) { return MayRun(op); };
    return std::ranges::all_of(txn.compares, may_read) &&
           std::ranges::all_of(txn.success, may_run) && std::ranges::all_of(txn.failure, may_run);
  }

  const AuthState& auth;
  const std::string& user;
  std::set<LeaseId> leases = {};
};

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
  if (const auto* op = std::get_if<TableOp>(&operation)) return op->action != TableAction::kStep;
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
  KeyCheck check{.auth = *scope.auth, .user = origin.user};
  std::set<LeaseId>& leases = check.leases;
  if (const auto* put = std::get_if<PutOp>(&operation)) may = check.MayPut(*put);
  if (const auto* remove = std::get_if<DeleteRangeOp>(&operation)) {
    may = check.MayChange(remove->keys, remove->prev_kv);
  }
  if (const auto* txn = std::get_if<TxnOp>(&operation)) may = check.MayRun(*txn);
  if (const auto* op = std::get_if<TableOp>(&operation)) {
    // A user who may only write rows must obey their constraints.
    const bool drops_constraint =
        op->action == TableAction::kDrop && (op->indexes.empty() || op->indexes.front().is_unique);
    may = check.MayChange(RowsOf(op->name), true) &&
          (!drops_constraint || check.MayChange({.begin = DefinitionKey(op->name)}, false));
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

KvError AuthoriseKeys(const AuthState& auth, const Origin& origin, const TxnOp& txn) {
  if (!auth.enabled() || origin.IsCluster()) return KvError::kNone;
  if (const KvError refused = auth.CheckUser(origin); refused != KvError::kNone) return refused;
  KeyCheck check{.auth = auth, .user = origin.user};
  return check.MayRun(txn) ? KvError::kNone : KvError::kPermissionDenied;
}

}  // namespace keel::kv
