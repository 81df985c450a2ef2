#include "kv/command/validate.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/match_variant.h"
#include "base/table_prefixes.h"
#include "kv/command/range.h"
#include "kv/command/traits.h"

namespace keel::kv {

namespace {

constexpr uint64_t kTtlMsMax = kLeaseTtlMax * 1000;

KvError CheckWrittenKey(const std::string& key) {
  if (key.empty()) return KvError::kEmptyKey;
  return key.starts_with(kTablesPrefix) ? KvError::kServerKey : KvError::kNone;
}

KvError CheckDuration(uint64_t time_ms) {
  return time_ms <= kTtlMsMax ? KvError::kNone : KvError::kBadTtl;
}

KvError CheckDelete(const DeleteRangeOp& remove) {
  return remove.keys.begin.empty() ? KvError::kEmptyKey : KvError::kNone;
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

KvError CheckShape(const TxnOp& txn, uint64_t ops_max);

KvError CheckQuery(const QueryOp& query) {
  if (!query.table.empty()) return query.keys == KeyRange() ? KvError::kNone : KvError::kBadSteps;
  if (query.keys.begin.empty()) return KvError::kEmptyKey;
  return query.equal.empty() && query.order_by.empty() && query.references.empty()
             ? KvError::kNone
             : KvError::kNoSuchTable;
}

// The rest of an operation on a table or a queue is checked when it meets its table.
KvError CheckOp(const RequestOp& request, uint64_t ops_left) {
  return MatchVariant<KvError>(
      request,
      // This is etcd's error for an empty request.
      [](const std::monostate&) { return KvError::kKeyNotFound; },
      [](const RangeRequest& op) { return CheckRange(op); },
      [](const PutOp& op) { return CheckPut(op); },
      [](const DeleteRangeOp& op) { return CheckDelete(op); },
      [ops_left](const NestedTxn& op) {
        if (op.txn.size() != 1) return KvError::kBadCommand;
        if (op.txn.front().mode != TxnMode::kBranches) return KvError::kBadSteps;
        return CheckShape(op.txn.front(), ops_left);
      },
      [](const AddOp& op) { return CheckWrittenKey(op.key); },
      [](const InsertOp& op) { return CheckDuration(op.after_ms); },
      [](const UpdateOp&) { return KvError::kNone; },
      [](const QueryOp& op) { return op.is_check ? KvError::kBadSteps : CheckQuery(op); },
      [](const OneOfTypes<ClaimOp, SettleOp> auto& op) { return CheckDuration(op.duration_ms); });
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
    const OpTraits traits = TraitsOfOp(op);
    if (!traits.PutsPlainKey()) continue;
    Touched one{.puts = {traits.keys.name()}};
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
    const OpTraits traits = TraitsOfOp(op);
    if (traits.effect == Effect::kDelete || traits.nested != nullptr) return false;
    if (traits.PutsPlainKey()) hashes.push_back(std::hash<std::string_view>()(traits.keys.name()));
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
    if (query != nullptr && !revision.has_value()) revision = query->revision;
    if (!TraitsOfOp(op).is_step || (query != nullptr && query->revision != *revision))
      return KvError::kBadSteps;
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
  return MatchVariant<KvError>(
      command.operation, [](const PutOp& op) { return CheckPut(op); },
      [](const DeleteRangeOp& op) { return CheckDelete(op); },
      [&limits](const TxnOp& op) { return ValidateTxn(op, limits); },
      [](const LeaseGrantOp& op) {
        if (op.ttl_s > kLeaseTtlMax) return KvError::kLeaseTtlTooLarge;
        return op.id.IsNone() ? KvError::kBadCommand : KvError::kNone;
      },
      [](const SessionOpenOp& op) {
        return op.id.IsNone() ? KvError::kBadCommand : KvError::kNone;
      },
      // These are checked only when they are applied.
      [](const OneOfTypes<CompactOp, LeaseRevokeOp, LeaseCheckpointOp, SessionCloseOp, AlarmOp,
                          AuthOp, ArchiveRecord, CopyOp, PromoteOp, FenceOp, ReleaseLeasesOp,
                          VoidOp, ExpireKeysOp, KeepHistoryOp, SettingsOp, TableOp, SetupOp,
                          NewRevisionOp, PurgeOp> auto&) { return KvError::kNone; });
}

size_t LongestWrittenKeyBytes(const Operation& operation) {
  const CommandTraits command = TraitsOfCommand(operation);
  size_t longest = command.new_name.size();
  ForEachPart(command, [&longest](const OpTraits& part) {
    const size_t prefix_bytes = part.keys.IsInTable() ? part.keys.table().size() + 1 : 0;
    if (part.Puts()) longest = std::max(longest, prefix_bytes + part.keys.name().size());
  });
  return longest;
}

}  // namespace keel::kv
