#include "kv/command/validate.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/table_prefixes.h"
#include "kv/command/range.h"
#include "kv/command/txn.h"

namespace keel::kv {

namespace {

constexpr uint64_t kTtlMsMax = kLeaseTtlMax * 1000;

KvError CheckWrittenKey(const std::string& key) {
  if (key.empty()) return KvError::kEmptyKey;
  return key.starts_with(kTablesPrefix) ? KvError::kServerKey : KvError::kNone;
}

// The rest of such an operation is checked when it meets its table.
KvError CheckRowOp(const RequestOp& op) {
  uint64_t time_ms = 0;
  if (const auto* insert = std::get_if<InsertOp>(&op)) time_ms = insert->after_ms;
  if (const auto* claim = std::get_if<ClaimOp>(&op)) time_ms = claim->duration_ms;
  if (const auto* settle = std::get_if<SettleOp>(&op)) time_ms = settle->duration_ms;
  return time_ms <= kTtlMsMax ? KvError::kNone : KvError::kBadTtl;
}

KvError CheckPut(const PutOp& put) {
  if (const KvError bad = CheckWrittenKey(put.key); bad != KvError::kNone) return bad;
  if (put.ignore_value && !put.value.empty()) return KvError::kValueProvided;
  if (put.ignore_lease && !put.lease.IsNone()) return KvError::kLeaseProvided;
  if (!put.sets_deadline()) return KvError::kNone;
  const bool is_alone =
      !put.ignore_lease && put.lease.IsNone() && (put.ttl_ms == 0 || put.expires_at_ms == 0);
  // A copy of a key must be able to name the deadline that the longest TTL has given it.
  return is_alone && put.ttl_ms <= kTtlMsMax && put.expires_at_ms <= 2 * kTtlMsMax
             ? KvError::kNone
             : KvError::kBadTtl;
}

// Returns the key that the operation puts or adds to, if any.
const std::string* WrittenKey(const RequestOp& op) {
  if (const auto* put = std::get_if<PutOp>(&op)) return &put->key;
  const auto* add = std::get_if<AddOp>(&op);
  return add == nullptr ? nullptr : &add->key;
}

KvError CheckShape(const TxnOp& txn, uint64_t ops_max);

KvError CheckQuery(const QueryOp& query) {
  if (!query.table.empty()) return query.keys == KeyRange() ? KvError::kNone : KvError::kBadSteps;
  if (query.keys.begin.empty()) return KvError::kEmptyKey;
  return query.equal.empty() && query.order_by.empty() && query.references.empty()
             ? KvError::kNone
             : KvError::kNoSuchTable;
}

KvError CheckOp(const RequestOp& op, uint64_t ops_left) {
  if (const auto* query = std::get_if<QueryOp>(&op))
    return query->is_check ? KvError::kBadSteps : CheckQuery(*query);
  if (const auto* range = std::get_if<RangeRequest>(&op)) return CheckRange(*range);
  if (const auto* put = std::get_if<PutOp>(&op)) return CheckPut(*put);
  if (const auto* remove = std::get_if<DeleteRangeOp>(&op)) {
    return remove->keys.begin.empty() ? KvError::kEmptyKey : KvError::kNone;
  }
  if (const auto* add = std::get_if<AddOp>(&op)) return CheckWrittenKey(add->key);
  if (const auto* nested = std::get_if<NestedTxn>(&op)) {
    if (nested->txn.size() != 1) return KvError::kBadCommand;
    if (nested->txn.front().mode != TxnMode::kBranches) return KvError::kBadSteps;
    return CheckShape(nested->txn.front(), ops_left);
  }
  // This is etcd's error for an empty request.
  return std::holds_alternative<std::monostate>(op) ? KvError::kKeyNotFound : CheckRowOp(op);
}

// ---- duplicate keys ----
// The keys that the operations of one level and of all nested levels may put and delete. Those of
// operations on tables are known only when they are applied.
struct Touched {
  std::set<std::string_view> puts;
  std::set<std::string_view> plain_puts;  // only Adds may share the other keys
  std::vector<const KeyRange*> deletes;

  [[nodiscard]] bool DeletesAnyOf(const std::set<std::string_view>& keys) const {
    return !keys.empty() && std::ranges::any_of(deletes, [&](const KeyRange* range) {
      const auto first = keys.lower_bound(range->begin);
      return first != keys.end() && range->Contains(*first);
    });
  }
};

std::optional<Touched> CollectTouched(const std::vector<RequestOp>& ops);

void AddTouched(const Touched& more, Touched* all) {
  all->puts.insert(more.puts.begin(), more.puts.end());
  all->plain_puts.insert(more.plain_puts.begin(), more.plain_puts.end());
  all->deletes.insert(all->deletes.end(), more.deletes.begin(), more.deletes.end());
}

// Combines the two branches of a transaction. Only one of them runs, so they cannot conflict.
std::optional<Touched> CollectBranches(const TxnOp& txn) {
  auto both = CollectTouched(txn.success);
  const auto failure = CollectTouched(txn.failure);
  if (!both.has_value() || !failure.has_value()) return std::nullopt;
  AddTouched(*failure, &*both);
  return both;
}

// Adds operations that run together with those in `all`. Returns false if they conflict.
bool Join(const Touched& more, Touched* all) {
  for (const std::string_view key : more.puts) {
    if ((more.plain_puts.contains(key) ? all->puts : all->plain_puts).contains(key)) return false;
  }
  if (all->DeletesAnyOf(more.puts)) return false;
  AddTouched(more, all);
  return true;
}

// This is etcd's order. It lets a nested transaction delete a key that an earlier one has put,
// which Dapr relies on.
std::optional<Touched> CollectTouched(const std::vector<RequestOp>& ops) {
  Touched all;
  for (const RequestOp& op : ops) {
    if (const auto* remove = std::get_if<DeleteRangeOp>(&op)) all.deletes.push_back(&remove->keys);
  }
  for (const RequestOp& op : ops) {
    const auto* nested = std::get_if<NestedTxn>(&op);
    if (nested == nullptr) continue;
    const auto branches = CollectBranches(nested->txn.front());
    if (!branches.has_value() || !Join(*branches, &all)) return std::nullopt;
  }
  for (const RequestOp& op : ops) {
    const std::string* const key = WrittenKey(op);
    if (key == nullptr) continue;
    Touched one{.puts = {*key}};
    if (std::holds_alternative<PutOp>(op)) one.plain_puts = one.puts;
    if (!Join(one, &all)) return std::nullopt;
  }
  return all;
}

// A quick check for the usual transaction. Returns false if CollectTouched must decide.
bool HasOnlyDistinctPuts(const std::vector<RequestOp>& ops) {
  std::vector<size_t> hashes;
  hashes.reserve(ops.size());
  for (const RequestOp& op : ops) {
    if (std::holds_alternative<DeleteRangeOp>(op) || std::holds_alternative<NestedTxn>(op))
      return false;
    if (const std::string* key = WrittenKey(op)) hashes.push_back(std::hash<std::string>()(*key));
  }
  std::ranges::sort(hashes);
  return std::ranges::adjacent_find(hashes) == hashes.end();
}

KvError CheckShape(const TxnOp& txn, uint64_t ops_max) {
  const uint64_t ops = std::max({txn.compares.size(), txn.success.size(), txn.failure.size()});
  if (ops > ops_max) return KvError::kTooManyOps;
  for (const Compare& compare : txn.compares) {
    if (compare.keys.begin.empty()) return KvError::kEmptyKey;
  }
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      if (const KvError bad = CheckOp(op, ops_max - ops); bad != KvError::kNone) return bad;
    }
  }
  return KvError::kNone;
}

KvError CheckSteps(const TxnOp& txn) {
  if (txn.success.size() > kTxnStepsMax) return KvError::kTooManySteps;
  if (!txn.compares.empty() || !txn.failure.empty()) return KvError::kBadSteps;
  std::optional<Revision> revision;
  for (const RequestOp& op : txn.success) {
    const auto* const query = std::get_if<QueryOp>(&op);
    const auto* const remove = std::get_if<DeleteRangeOp>(&op);
    if (query != nullptr && !revision.has_value()) revision = query->revision;
    if ((query != nullptr && query->revision != *revision) ||
        (remove != nullptr && !remove->keys.IsSingle()) ||
        std::holds_alternative<RangeRequest>(op) || std::holds_alternative<ClaimOp>(op) ||
        std::holds_alternative<NestedTxn>(op)) {
      return KvError::kBadSteps;
    }
    const KvError bad = query != nullptr ? CheckQuery(*query) : CheckOp(op, 0);
    if (bad != KvError::kNone) return bad;
  }
  return KvError::kNone;
}

}  // namespace

KvError ValidateTxn(const TxnOp& txn, const CommandLimits& limits) {
  if (txn.mode != TxnMode::kBranches) return CheckSteps(txn);
  if (const KvError bad = CheckShape(txn, limits.txn_ops_max); bad != KvError::kNone) return bad;
  if (HasOnlyDistinctPuts(txn.success) && HasOnlyDistinctPuts(txn.failure)) return KvError::kNone;
  return CollectBranches(txn).has_value() ? KvError::kNone : KvError::kDuplicateKey;
}

KvError ValidateCommand(const Command& command, const CommandLimits& limits) {
  const Operation& operation = command.operation;
  if (const auto* put = std::get_if<PutOp>(&operation)) return CheckPut(*put);
  if (const auto* txn = std::get_if<TxnOp>(&operation)) return ValidateTxn(*txn, limits);
  if (const auto* remove = std::get_if<DeleteRangeOp>(&operation)) {
    return remove->keys.begin.empty() ? KvError::kEmptyKey : KvError::kNone;
  }
  if (const auto* grant = std::get_if<LeaseGrantOp>(&operation)) {
    if (grant->ttl_s > kLeaseTtlMax) return KvError::kLeaseTtlTooLarge;
    return grant->id.IsNone() ? KvError::kBadCommand : KvError::kNone;
  }
  if (const auto* open = std::get_if<SessionOpenOp>(&operation)) {
    return open->id.IsNone() ? KvError::kBadCommand : KvError::kNone;
  }
  return KvError::kNone;
}

size_t LongestWrittenKeyBytes(const Operation& operation) {
  if (const auto* put = std::get_if<PutOp>(&operation)) return put->key.size();
  if (const auto* auth = std::get_if<AuthOp>(&operation)) {
    if (auth->action == AuthAction::kUserAdd) return auth->user.size();
    if (auth->action == AuthAction::kRoleAdd) return auth->role.size();
  }
  size_t longest = 0;
  if (const auto* txn = std::get_if<TxnOp>(&operation)) {
    ForEachOperation(*txn, [&longest](const RequestOp& op) {
      if (const std::string* key = WrittenKey(op)) longest = std::max(longest, key->size());
      if (const auto* row = std::get_if<InsertOp>(&op))
        longest = std::max(longest, row->table.size() + 1 + row->id.size());
      if (const auto* row = std::get_if<UpdateOp>(&op))
        longest = std::max(longest, row->table.size() + 1 + row->id.size());
    });
  }
  return longest;
}

}  // namespace keel::kv
