#include "tests/support/kv/model.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "tests/support/kv/counter_model.h"

namespace keel::kv {

namespace {

bool In(const KeyRange& range, const std::string& key) {
  if (range.end.empty()) return key == range.begin;
  if (key < range.begin) return false;
  return range.end == std::string(1, '\0') || key < range.end;
}

// Returns true if the comparison holds for this key. A missing key is an empty KeyValue.
bool HoldsOf(const Compare& compare, const KeyValue& kv) {
  int order = 0;
  const auto by = [&order](auto have, auto want) { order = have < want ? -1 : have > want; };
  switch (compare.target) {
    case CompareTarget::kVersion:
      by(kv.version, compare.number);
      break;
    case CompareTarget::kCreate:
      by(kv.create.value(), compare.number);
      break;
    case CompareTarget::kMod:
      by(kv.mod.value(), compare.number);
      break;
    case CompareTarget::kLease:
      by(static_cast<int64_t>(kv.lease.value()), static_cast<int64_t>(compare.number));
      break;
    case CompareTarget::kValue:
      order = kv.value.compare(compare.value);
      break;
    case CompareTarget::kNumber:
      by(counter_model::ToNumber(kv.value).value_or(0), static_cast<int64_t>(compare.number));
      break;
    case CompareTarget::kCount:  // the caller passes the count as the version
      by(kv.version, compare.number);
      break;
      break;
  }
  switch (compare.result) {
    case CompareResult::kEqual:
      return order == 0;
    case CompareResult::kNotEqual:
      return order != 0;
    case CompareResult::kGreater:
      return order > 0;
    case CompareResult::kLess:
      return order < 0;
  }
  return false;
}

void RefuseOnce(KvError error, const std::string& key, std::optional<Outcome>* refusal,
                const std::string& details = {}) {
  if (refusal == nullptr || refusal->has_value() || error == KvError::kNone) return;
  *refusal = Outcome{.error = error, .answer = RefusedKey{key, details}};
}

bool Holds(const TxnOp& txn, const Model::Keys& keys, std::optional<Outcome>* refusal = nullptr) {
  for (const Compare& compare : txn.compares) {
    const bool counts = compare.target == CompareTarget::kCount;
    size_t matched = 0;
    for (const auto& [key, kv] : keys) {
      if (!In(compare.keys, key)) continue;
      ++matched;
      if (compare.target == CompareTarget::kNumber && !counter_model::ToNumber(kv.value)) {
        RefuseOnce(KvError::kNotANumber, key, refusal);
        return false;
      }
      if (!counts && !HoldsOf(compare, kv)) return false;
    }
    if (matched > 0 && !counts) continue;
    if (compare.target == CompareTarget::kValue) return false;
    if (!HoldsOf(compare, {.version = matched})) return false;
  }
  return true;
}

// Removes the branches that will not run.
void Prune(const Model::Keys& keys, TxnOp* txn, std::optional<Outcome>* refusal) {
  (Holds(*txn, keys, refusal) ? txn->failure : txn->success).clear();
  for (auto* branch : {&txn->success, &txn->failure}) {
    for (RequestOp& op : *branch) {
      if (auto* nested = std::get_if<NestedTxn>(&op)) Prune(keys, &nested->txn.front(), refusal);
    }
  }
}

counter_model::Sum SumIn(const Model::Keys& keys, const AddOp& add) {
  return counter_model::AddTo(keys.contains(add.key) ? keys.at(add.key).value : "0", add);
}

// An operation that changes keys, and the branches (transaction, success) that lead to it.
struct Change {
  std::vector<std::pair<const TxnOp*, bool>> branches;
  const std::string* key = nullptr;  // of a put or an Add
  const DeleteRangeOp* remove = nullptr;
  bool is_add = false;
};

// Returns whether the two changes are in different nested transactions of one branch.
bool AreInSiblings(const Change& a, const Change& b) {
  const auto [in_a, in_b] = std::ranges::mismatch(a.branches, b.branches);
  return in_a != a.branches.end() && in_b != b.branches.end();
}

void ListChanges(const TxnOp& txn, std::vector<std::pair<const TxnOp*, bool>> branches,
                 std::vector<Change>* changes) {
  for (const bool success : {true, false}) {
    branches.emplace_back(&txn, success);
    for (const RequestOp& op : success ? txn.success : txn.failure) {
      if (const auto* put = std::get_if<PutOp>(&op)) changes->push_back({branches, &put->key});
      if (const auto* add = std::get_if<AddOp>(&op))
        changes->push_back({branches, &add->key, nullptr, true});
      const auto* remove = std::get_if<DeleteRangeOp>(&op);
      if (remove != nullptr) changes->push_back({branches, nullptr, remove});
      if (const auto* nested = std::get_if<NestedTxn>(&op)) {
        ListChanges(nested->txn.front(), branches, changes);
      }
    }
    branches.pop_back();
  }
}

bool Exclude(const Change& a, const Change& b) {
  for (const auto& [txn, branch] : a.branches) {
    for (const auto& [other, other_branch] : b.branches) {
      if (txn == other && branch != other_branch) return true;
    }
  }
  return false;
}

bool ChangesAKeyTwice(const TxnOp& txn) {
  std::vector<Change> changes;
  ListChanges(txn, {}, &changes);
  for (size_t i = 0; i < changes.size(); ++i) {
    for (size_t j = 0; j < changes.size(); ++j) {
      if (i == j || changes[i].key == nullptr || Exclude(changes[i], changes[j])) continue;
      if (changes[i].is_add && changes[j].is_add) continue;
      const std::string& key = *changes[i].key;
      if (changes[j].key != nullptr && *changes[j].key == key) return true;
      if (i < j && AreInSiblings(changes[i], changes[j])) continue;
      if (changes[j].remove != nullptr && In(changes[j].remove->keys, key)) return true;
    }
  }
  return false;
}

KvError Malformed(const PutOp& put) {
  if (put.key.empty()) return KvError::kEmptyKey;
  if (put.ignore_value && !put.value.empty()) return KvError::kValueProvided;
  if (put.ignore_lease && !put.lease.IsNone()) return KvError::kLeaseProvided;
  const int lifetimes =
      !put.lease.IsNone() + put.ignore_lease + (put.ttl_ms != 0) + (put.expires_at_ms != 0);
  const bool is_too_far = put.ttl_ms > 9'000'000'000'000 || put.expires_at_ms > 18'000'000'000'000;
  return lifetimes > 1 || is_too_far ? KvError::kBadTtl : KvError::kNone;
}

KvError Malformed(const TxnOp& txn) {
  for (const Compare& compare : txn.compares) {
    if (compare.keys.begin.empty()) return KvError::kEmptyKey;
  }
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      KvError bad = KvError::kNone;
      if (std::holds_alternative<std::monostate>(op)) bad = KvError::kKeyNotFound;
      if (const auto* put = std::get_if<PutOp>(&op)) bad = Malformed(*put);
      if (const auto* add = std::get_if<AddOp>(&op); add != nullptr && add->key.empty()) {
        bad = KvError::kEmptyKey;
      }
      if (const auto* remove = std::get_if<DeleteRangeOp>(&op)) {
        if (remove->keys.begin.empty()) bad = KvError::kEmptyKey;
      }
      if (const auto* range = std::get_if<RangeRequest>(&op)) {
        if (range->keys.begin.empty()) bad = KvError::kEmptyKey;
      }
      if (const auto* nested = std::get_if<NestedTxn>(&op)) {
        bad = Malformed(nested->txn.front());
      }
      if (bad != KvError::kNone) return bad;
    }
  }
  return KvError::kNone;
}

uint64_t SortNumber(const KeyValue& kv, SortTarget target) {
  if (target == SortTarget::kVersion) return kv.version;
  return target == SortTarget::kCreate ? kv.create.value() : kv.mod.value();
}

}  // namespace

RangeResult Model::RangeOver(const Keys& keys, const RangeRequest& request) {
  RangeResult result;
  std::vector<KeyValue> found;
  for (const auto& [key, kv] : keys) {
    if (In(request.keys, key)) found.push_back(kv);
  }
  result.count = found.size();
  if (request.count_only) return result;
  const bool bounded = request.min_mod.value() + request.max_mod.value() +
                           request.min_create.value() + request.max_create.value() !=
                       0;
  SortOrder order = request.sort_order;
  // Without a sort order and bounds, etcd applies the limit before it sorts.
  if (request.limit != 0 && order == SortOrder::kNone && !bounded &&
      found.size() > request.limit + 1) {
    found.resize(request.limit + 1);
  }
  std::vector<KeyValue> shown;
  for (const KeyValue& kv : found) {
    if (!request.min_mod.IsNone() && kv.mod < request.min_mod) continue;
    if (!request.max_mod.IsNone() && kv.mod > request.max_mod) continue;
    if (!request.min_create.IsNone() && kv.create < request.min_create) continue;
    if (!request.max_create.IsNone() && kv.create > request.max_create) continue;
    shown.push_back(kv);
  }
  if (order == SortOrder::kNone && request.sort_target != SortTarget::kKey) {
    order = SortOrder::kAscend;
  }
  const auto before = [&request](const KeyValue& a, const KeyValue& b) {
    if (request.sort_target == SortTarget::kKey) return a.key < b.key;
    if (request.sort_target == SortTarget::kValue) return a.value < b.value;
    return SortNumber(a, request.sort_target) < SortNumber(b, request.sort_target);
  };
  if (order == SortOrder::kAscend) std::stable_sort(shown.begin(), shown.end(), before);
  if (order == SortOrder::kDescend) {
    std::stable_sort(shown.begin(), shown.end(),
                     [&before](const KeyValue& a, const KeyValue& b) { return before(b, a); });
  }
  if (request.limit != 0 && shown.size() > request.limit) {
    shown.resize(request.limit);
    result.more = true;
  }
  for (KeyValue& kv : shown) {
    if (request.keys_only) kv.value.clear();
  }
  if (request.skip_count) result.count = shown.size();
  result.kvs = std::move(shown);
  return result;
}

RangeResult Model::Range(const RangeRequest& request) const {
  if (request.keys.begin.empty()) return {.error = KvError::kEmptyKey};
  if (request.revision > revision()) return {.error = KvError::kFutureRevision};
  if (request.revision.IsNone()) return RangeOver(now(), request);
  if (request.revision < compacted_) return {.error = KvError::kCompacted};
  // Before the first revision the store was empty.
  auto at = history_.upper_bound(request.revision);
  return at == history_.begin() ? RangeOver({}, request) : RangeOver((--at)->second, request);
}

KvError Model::RefusesPut(const PutOp& put, const Keys& keys) const {
  if (!put.lease.IsNone() && !leases_.contains(put.lease)) return KvError::kLeaseNotFound;
  if ((put.ignore_value || put.ignore_lease) && !keys.contains(put.key)) {
    return KvError::kKeyNotFound;
  }
  return KvError::kNone;
}

KvError Model::RefusesTxn(const TxnOp& txn, const Keys& keys, int depth) const {
  for (const RequestOp& op : Holds(txn, keys) ? txn.success : txn.failure) {
    KvError bad = KvError::kNone;
    if (const auto* put = std::get_if<PutOp>(&op)) bad = RefusesPut(*put, keys);
    if (const auto* range = std::get_if<RangeRequest>(&op)) {
      if (range->revision > revision()) bad = KvError::kFutureRevision;
      if (!range->revision.IsNone() && range->revision < compacted_) bad = KvError::kCompacted;
    }
    if (const auto* nested = std::get_if<NestedTxn>(&op)) {
      bad = RefusesTxn(nested->txn.front(), keys, depth + 1);
    }
    if (bad != KvError::kNone) return bad;
  }
  return KvError::kNone;
}

PutResult Model::Put(const PutOp& put, Draft* draft) {
  PutResult result;
  const auto found = draft->keys.find(put.key);
  KeyValue kv{.key = put.key,
              .value = put.value,
              .create = draft->revision,
              .mod = draft->revision,
              .version = 1,
              .lease = put.lease};
  if (put.ttl_ms != 0) kv.expires_at_ms = draft->now_ms + put.ttl_ms;
  if (put.expires_at_ms != 0) kv.expires_at_ms = std::max(put.expires_at_ms, draft->now_ms);
  Event event{.kind = EventKind::kPut, .kv = {}, .previous = {}};
  if (found != draft->keys.end()) {
    const KeyValue& old = found->second;
    if (put.create_only) RefuseOnce(KvError::kKeyExists, put.key, &draft->refusal);
    kv.create = old.create;
    kv.version = old.version + 1;
    if (put.ignore_value) kv.value = old.value;
    if (put.ignore_lease) kv.lease = old.lease;
    if (put.ignore_lease) kv.expires_at_ms = old.expires_at_ms;
    if (put.prev_kv) result.previous = old;
    event.previous = old.mod;
  }
  event.kv = kv;
  draft->keys[put.key] = kv;
  draft->events.push_back(event);
  return result;
}

AddResult Model::Add(const AddOp& add, Draft* draft) {
  const counter_model::Sum sum = SumIn(draft->keys, add);
  RefuseOnce(sum.error, add.key, &draft->refusal, sum.details);
  const auto earlier = std::ranges::find(draft->events, add.key, [](auto& e) { return e.kv.key; });
  if (earlier == draft->events.end()) {
    Put({.key = add.key, .value = std::to_string(sum.value), .ignore_lease = true}, draft);
  } else {
    earlier->kv.value = draft->keys[add.key].value = std::to_string(sum.value);
  }
  return {sum.value};
}

DeleteRangeResult Model::Expire(Draft* draft) {
  std::set<std::pair<uint64_t, std::string>> due;
  for (const auto& [key, kv] : draft->keys) {
    if (kv.expires_at_ms != 0 && kv.expires_at_ms <= draft->now_ms) {
      due.emplace(kv.expires_at_ms, key);
    }
  }
  for (const auto& one : due) Delete({.keys = {.begin = one.second}}, draft);
  return {.deleted = due.size()};
}

DeleteRangeResult Model::Delete(const DeleteRangeOp& op, Draft* draft) {
  DeleteRangeResult result;
  Keys left;
  for (const auto& [key, kv] : draft->keys) {
    if (!In(op.keys, key)) {
      left.emplace(key, kv);
      continue;
    }
    ++result.deleted;
    if (op.prev_kv) result.previous.push_back(kv);
    KeyValue gone;
    gone.key = key;
    gone.mod = draft->revision;
    // Only the net change is an event.
    Revision previous = kv.mod;
    const auto put = std::ranges::find(draft->events, key, [](auto& e) { return e.kv.key; });
    if (put != draft->events.end()) {
      previous = put->previous;
      draft->events.erase(put);
    }
    draft->has_deleted = true;
    if (previous.IsNone()) continue;
    draft->events.push_back({.kind = EventKind::kDelete, .kv = gone, .previous = previous});
  }
  draft->keys = std::move(left);
  return result;
}

Outcome Model::RunTxn(TxnOp txn, Draft* draft) {
  if (const KvError bad = Malformed(txn); bad != KvError::kNone) return {.error = bad};
  if (ChangesAKeyTwice(txn)) return {.error = KvError::kDuplicateKey};
  Prune(now(), &txn, &draft->refusal);
  if (draft->refusal.has_value()) return *draft->refusal;
  const KvError bad = RefusesTxn(txn, now(), 0);
  if (bad != KvError::kNone) return {.error = bad};
  const Outcome done{.answer = Run(txn, now(), draft)};
  return draft->refusal.value_or(done);
}

TxnResult Model::Run(const TxnOp& txn, const Keys& before, Draft* draft) {
  TxnResult result;
  // All comparisons use the state before the whole transaction.
  result.succeeded = Holds(txn, before);
  for (const RequestOp& op : result.succeeded ? txn.success : txn.failure) {
    if (const auto* put = std::get_if<PutOp>(&op)) result.results.emplace_back(Put(*put, draft));
    if (const auto* add = std::get_if<AddOp>(&op)) result.results.emplace_back(Add(*add, draft));
    if (const auto* remove = std::get_if<DeleteRangeOp>(&op)) {
      result.results.emplace_back(Delete(*remove, draft));
    }
    if (const auto* range = std::get_if<RangeRequest>(&op)) {
      result.results.emplace_back(range->revision.IsNone() ? RangeOver(draft->keys, *range)
                                                           : Range(*range));
    }
    if (const auto* nested = std::get_if<NestedTxn>(&op)) {
      NestedTxnResult inner;
      inner.txn.push_back(Run(nested->txn.front(), before, draft));
      result.results.emplace_back(std::move(inner));
    }
  }
  return result;
}

Model::Draft Model::Begin() const {
  return {.keys = now(), .events = {}, .revision = revision().Next()};
}

void Model::Finish(Draft draft) {
  if (draft.events.empty() && !draft.has_deleted) return;
  history_[draft.revision] = std::move(draft.keys);
  events_[draft.revision] = std::move(draft.events);
}

KvError Model::Revoke(const LeaseRevokeOp& op, Term entry_term) {
  if (!op.leader_term.IsNone() && op.leader_term != entry_term) return KvError::kStaleLeader;
  if (op.leader_term.IsNone() && (op.ids.size() != 1 || !leases_.contains(op.ids[0]))) {
    return KvError::kLeaseNotFound;
  }
  for (const LeaseId id : op.ids) {
    if (leases_.erase(id) == 0) continue;
    Draft draft = Begin();
    std::vector<std::string> attached;
    for (const auto& [key, kv] : draft.keys) {
      if (kv.lease == id) attached.push_back(key);
    }
    for (const std::string& key : attached) Delete({.keys = {.begin = key, .end = {}}}, &draft);
    Finish(std::move(draft));
  }
  return KvError::kNone;
}

Outcome Model::Apply(const Command& command, Term entry_term, uint64_t now_ms) {
  Outcome outcome;
  Draft draft = Begin();
  draft.now_ms = now_ms;
  if (const auto* put = std::get_if<PutOp>(&command.operation)) {
    outcome.error = Malformed(*put);
    if (outcome.error == KvError::kNone) outcome.error = RefusesPut(*put, now());
    if (outcome.error == KvError::kNone) outcome.answer = Put(*put, &draft);
    if (draft.refusal.has_value()) outcome = *std::exchange(draft, Begin()).refusal;
  } else if (const auto* remove = std::get_if<DeleteRangeOp>(&command.operation)) {
    if (remove->keys.begin.empty()) outcome.error = KvError::kEmptyKey;
    if (outcome.error == KvError::kNone) outcome.answer = Delete(*remove, &draft);
  } else if (const auto* txn = std::get_if<TxnOp>(&command.operation)) {
    outcome = RunTxn(*txn, &draft);
    if (outcome.error != KvError::kNone) draft = Begin();
  } else if (std::holds_alternative<ExpireKeysOp>(command.operation)) {
    outcome.answer = Expire(&draft);
  } else if (const auto* compact = std::get_if<CompactOp>(&command.operation)) {
    if (compact->revision > revision()) outcome.error = KvError::kFutureRevision;
    if (has_compacted_ && compact->revision <= compacted_) outcome.error = KvError::kCompacted;
    if (outcome.error == KvError::kNone) {
      has_compacted_ = true;
      compacted_ = compact->revision;
      const auto kept = history_.upper_bound(compacted_);
      if (kept != history_.begin()) history_.erase(history_.begin(), std::prev(kept));
    }
  } else if (const auto* keep = std::get_if<KeepHistoryOp>(&command.operation)) {
    const bool was_kept = std::exchange(is_kept_, keep->versions != 0);
    if (!was_kept && !is_kept_) outcome.error = KvError::kPrefixNotKept;
  } else if (const auto* grant = std::get_if<LeaseGrantOp>(&command.operation)) {
    if (!leases_.emplace(grant->id, grant->ttl_s).second) outcome.error = KvError::kLeaseExists;
    if (outcome.error == KvError::kNone) {
      outcome.answer = LeaseResult{.id = grant->id, .ttl_s = grant->ttl_s};
    }
  } else if (const auto* revoke = std::get_if<LeaseRevokeOp>(&command.operation)) {
    outcome.error = Revoke(*revoke, entry_term);
    draft = Begin();
  }
  Finish(std::move(draft));
  outcome.revision = revision();
  return outcome;
}

std::vector<RevisionEvents> Model::EventsSince(Revision from, const KeyRange& keys) const {
  std::vector<RevisionEvents> found;
  for (auto at = events_.lower_bound(from); at != events_.end(); ++at) {
    std::vector<Event> events;
    for (const Event& event : at->second) {
      if (In(keys, event.kv.key)) events.push_back(event);
    }
    if (!events.empty()) found.push_back({at->first, std::move(events)});
  }
  return found;
}

std::optional<KeyValue> Model::Replaced(const Event& event) const {
  if (event.previous.IsNone()) return std::nullopt;
  for (const Event& earlier : events_.at(event.previous)) {
    if (earlier.kv.key == event.kv.key) return earlier.kv;
  }
  return std::nullopt;
}

std::optional<KeyValue> Model::Before(const std::string& key, Revision revision) const {
  auto at = history_.upper_bound(revision.Prev());
  if (revision.Prev() < compacted_ || at == history_.begin()) return std::nullopt;
  --at;
  const auto found = at->second.find(key);
  if (found == at->second.end()) return std::nullopt;
  return found->second;
}

}  // namespace keel::kv
