#include "server/api/schema/schema_index.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "base/schema_prefix.h"
#include "kv/auth/key_set.h"
#include "kv/command/counter.h"
#include "kv/command/txn.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

using KeyAccessKind = kv::AuthState::Access;
using SchemaScope = schema::SchemaTarget::Scope;

constexpr size_t kSchemasMax = 1'000;
// A transaction with more possible results for one schema is refused.
constexpr size_t kOutcomesMax = 16;

// Returns whether `test` is true for a put or a delete in any branch of an operation.
template <class Variant, class Test>
bool AnyWrite(const Variant& operation, const Test& test);

template <class Test>
bool AnyWrite(const kv::TxnOp& txn, const Test& test) {
  const auto within = [&](const kv::RequestOp& op) { return AnyWrite(op, test); };
  return std::any_of(txn.success.begin(), txn.success.end(), within) ||
         std::any_of(txn.failure.begin(), txn.failure.end(), within);
}

const kv::TxnOp* TxnIn(const kv::Operation& operation) {
  return std::get_if<kv::TxnOp>(&operation);
}
const kv::TxnOp* TxnIn(const kv::RequestOp& op) {
  const auto* nested = std::get_if<kv::NestedTxn>(&op);
  return nested == nullptr ? nullptr : &nested->txn.front();
}

// `test` takes a put and the range of a delete; one of them is null.
template <class Variant, class Test>
bool AnyWrite(const Variant& operation, const Test& test) {
  if (const auto* put = std::get_if<kv::PutOp>(&operation)) return test(put, nullptr);
  if (const auto* op = std::get_if<kv::DeleteRangeOp>(&operation)) return test(nullptr, &op->keys);
  const kv::TxnOp* txn = TxnIn(operation);
  return txn != nullptr && AnyWrite(*txn, test);
}

bool Overlaps(const kv::KeyRange& a, const kv::KeyRange& b) {
  const std::string& later_begin = std::max(a.begin, b.begin);
  return a.Contains(later_begin) && b.Contains(later_begin);
}

bool Covers(const kv::KeyRange& outer, const kv::KeyRange& prefix) {
  return outer.Contains(prefix.begin) &&
         (outer.IsOpen() || (!outer.IsSingle() && !prefix.IsOpen() && prefix.end <= outer.end));
}

template <class Operation>
bool WritesInto(const Operation& operation, const kv::KeyRange& keys) {
  return AnyWrite(operation, [&](const kv::PutOp* put, const kv::KeyRange* deleted) {
    return put != nullptr ? keys.Contains(put->key) : Overlaps(*deleted, keys);
  });
}

// Returns the first failure of `check` for the puts that write a key of the range.
template <class CheckPut>
Status CheckPuts(const kv::Operation& operation, const kv::KeyRange& keys, const CheckPut& check) {
  Status status;
  AnyWrite(operation, [&](const kv::PutOp* put, const kv::KeyRange* /*deleted*/) {
    if (put != nullptr && keys.Contains(put->key)) status = check(*put);
    return !status.ok();
  });
  return status;
}

Status AsViolation(const Status& status) {
  return status.WithContext("etcdserver: schema violation");
}

Status RefuseComputedWrite(std::string_view prefix) {
  return AsViolation(InvalidArgument(
      "a counter, a numbered key or an operation on a table may change a key under " +
      schema::QuoteName(prefix) +
      ", which its schema could not check: use a key that begins otherwise, or a plain put"));
}

Status RefuseLease(const kv::PutOp& put) {
  return put.lease.IsNone() && !put.sets_deadline() ? Status() : schema::LeaseNotAllowed(put.key);
}

// Finds what an operation may do to one schema and to the keys under its prefix.
class SchemaOutcomes {
 public:
  using Write = std::variant<const kv::PutOp*, const kv::KeyRange*>;
  // One path through the branches of a transaction.
  struct Path {
    std::vector<Write> writes;    // under the prefix; deletes only in a tree
    std::optional<Write> schema;  // its last put or delete
  };
  using Paths = std::vector<Path>;

  explicit SchemaOutcomes(const schema::SchemaTarget& target)
      : prefix_(target.prefix),
        keys_(kv::PrefixRange(prefix_)),
        schema_key_{.begin = target.Key()},
        is_tree_(target.scope == SchemaScope::kTree) {}

  // Only a tree that already has its schema is fenced against other writes.
  Status ReadTree(const kv::ReadView& view, bool is_fenced) {
    Result<kv::RangeResult> stored =
        view.Range({.keys = keys_,
                    .limit = schema::kTreeKeysMax,
                    .skip_count = true,
                    .bytes_max = schema::kTreeBytesMax + schema::kTreeKeysMax * prefix_.size()});
    if (!stored.ok()) return ReadFailure(stored.status());
    is_too_large_ = stored->more || stored->error == kv::KvError::kAnswerTooLarge;
    if (is_too_large_) return {};
    stored_ = std::move(stored->kvs);
    knows_compares_ = is_fenced;
    return StatusOf(stored->error);
  }

  // Extends each path by the operation. Returns false if there are too many.
  template <class Variant>
  bool Follow(const Variant& operation, Paths* paths) const {
    const bool writes_keys = WritesInto(operation, keys_);
    const bool writes_schema = WritesInto(operation, schema_key_);
    if (!writes_keys && !writes_schema) return true;
    if (const kv::TxnOp* txn = TxnIn(operation)) return FollowTxn(*txn, writes_schema, paths);
    const auto* put = std::get_if<kv::PutOp>(&operation);
    const Write write = put ? Write(put) : Write(&std::get<kv::DeleteRangeOp>(operation).keys);
    for (Path& path : *paths) {
      if (writes_keys && (put || is_tree_)) path.writes.push_back(write);
      if (writes_schema && !(put && put->ignore_value)) path.schema = write;
    }
    return true;
  }

  Status Check(const Path& path, const schema::PrefixSchema& schema, schema::Budget* budget) const {
    bool deletes_all = false;
    for (const Write& write : path.writes) {
      if (const auto* deleted = std::get_if<const kv::KeyRange*>(&write)) {
        deletes_all |= Covers(**deleted, keys_);
      } else if (const kv::PutOp& put = *std::get<const kv::PutOp*>(write); is_tree_) {
        KEEL_RETURN_IF_ERROR(RefuseLease(put));
      } else if (!put.ignore_value) {
        KEEL_RETURN_IF_ERROR(schema.CheckValue({put.key, put.value}, budget));
      }
    }
    if (is_too_large_ && !deletes_all) return schema::TreeTooLarge(prefix_);
    return is_tree_ ? schema.CheckTree(Apply(path.writes), budget) : Status();
  }

 private:
  // A path never puts a key that it deletes, so the order of its writes does not matter.
  [[nodiscard]] schema::Keys Apply(const std::vector<Write>& path) const {
    std::vector<int> ranges_begun(stored_.size() + 1);
    schema::Keys keys;
    for (const Write& write : path) {
      if (const auto* deleted = std::get_if<const kv::KeyRange*>(&write)) {
        const auto [begin, end] = Find(**deleted);
        ++ranges_begun[begin];
        --ranges_begun[end];
      } else if (const kv::PutOp& put = *std::get<const kv::PutOp*>(write); !put.ignore_value) {
        keys.emplace(put.key.substr(prefix_.size()), put.value);
      }
    }
    int open_ranges = 0;
    for (size_t i = 0; i < stored_.size(); ++i) {
      open_ranges += ranges_begun[i];
      if (open_ranges == 0) keys.emplace(stored_[i].key.substr(prefix_.size()), stored_[i].value);
    }
    return keys;
  }

  // Returns the positions in stored_ at which the range begins and ends.
  [[nodiscard]] std::pair<size_t, size_t> Find(const kv::KeyRange& range) const {
    const auto begin = std::partition_point(stored_.begin(), stored_.end(),
                                            [&](const auto& kv) { return kv.key < range.begin; });
    const auto end = std::partition_point(begin, stored_.end(),
                                          [&](const auto& kv) { return range.Contains(kv.key); });
    return {begin - stored_.begin(), end - stored_.begin()};
  }

  // The fence keeps a tree from changing, so compares of its single keys have a known result.
  // Any other compare may have either.
  bool FollowTxn(const kv::TxnOp& txn, bool writes_schema, Paths* paths) const {
    bool may_succeed = true;
    bool may_fail = false;
    for (const kv::Compare& compare : txn.compares) {
      if (!knows_compares_ || !compare.keys.IsSingle() || !keys_.Contains(compare.keys.begin)) {
        may_fail = true;
        continue;
      }
      const auto [begin, end] = Find(compare.keys);
      may_succeed &=
          begin == end ? kv::MatchesMissingKey(compare) : kv::Holds(compare, stored_[begin]);
    }
    const auto follow = [this](const std::vector<kv::RequestOp>& ops, Paths* extended) {
      return std::all_of(ops.begin(), ops.end(),
                         [&](const auto& op) { return Follow(op, extended); });
    };
    if (!may_succeed || !may_fail) return follow(may_succeed ? txn.success : txn.failure, paths);
    // Values do not depend on each other, so one path can hold both branches.
    if (!is_tree_ && !writes_schema)
      return follow(txn.success, paths) && follow(txn.failure, paths);
    Paths failed = *paths;
    if (!follow(txn.success, paths) || !follow(txn.failure, &failed)) return false;
    paths->insert(paths->end(), failed.begin(), failed.end());
    return paths->size() <= kOutcomesMax;
  }

  const std::string prefix_;
  const kv::KeyRange keys_;
  const kv::KeyRange schema_key_;
  const bool is_tree_;
  std::vector<kv::KeyValue> stored_;  // all keys of a tree, in order, unless it is too large
  bool is_too_large_ = false;
  bool knows_compares_ = false;
};

}  // namespace

Result<std::shared_ptr<const SchemaIndex>> SchemaIndex::Load(const kv::ReadView& view,
                                                             size_t compiled_bytes_max) {
  const kv::KeyRange schemas = kv::PrefixRange(kSchemaPrefix);
  const Result<kv::RangeResult> found = view.Range({.keys = schemas, .keys_only = true});
  if (!found.ok()) return ReadFailure(found.status());
  // The index of a loading standby would be incomplete, and a standby takes no writes anyway.
  if (found->error == kv::KvError::kStandbyIsLoading) return StatusOf(kv::KvError::kStandby);
  KEEL_RETURN_IF_ERROR(StatusOf(found->error));
  const auto index = std::make_shared<SchemaIndex>();
  index->compiled_bytes_max_ = compiled_bytes_max;
  index->changed_ = view.schemas_changed();
  if (!found->kvs.empty()) index->trees_and_schemas_.push_back(schemas);
  std::vector<std::string> prefixes = {std::string(kSchemaPrefix)};
  for (const kv::KeyValue& kv : found->kvs) {
    const Result<schema::SchemaTarget> target = schema::SchemaTarget::FromKey(kv.key);
    if (!target.ok()) continue;
    const kv::KeyRange keys = kv::PrefixRange(target->prefix);
    if (target->scope == SchemaScope::kTree) index->trees_and_schemas_.push_back(keys);
    index->entries_.push_back({.target = *target, .keys = keys, .mod = kv.mod});
    prefixes.push_back(target->prefix);
  }
  std::sort(prefixes.begin(), prefixes.end());
  for (std::string& prefix : prefixes) {
    const bool is_inner = !index->roots_.empty() && prefix.starts_with(index->roots_.back());
    if (!is_inner) index->roots_.push_back(std::move(prefix));
  }
  return index;
}

bool SchemaIndex::MayAffect(std::string_view key) const {
  const auto after = std::upper_bound(roots_.begin(), roots_.end(), key);
  return after != roots_.begin() && key.starts_with(*std::prev(after));
}

bool SchemaIndex::MayAffect(const kv::KeyRange& deleted) const {
  if (deleted.IsSingle() && !MayAffect(deleted.begin)) return false;
  return std::any_of(trees_and_schemas_.begin(), trees_and_schemas_.end(),
                     [&](const kv::KeyRange& keys) { return Overlaps(deleted, keys); });
}

std::optional<std::string> SchemaIndex::FindComputedWrite(const kv::Operation& operation) const {
  const kv::TxnOp* const txn = TxnIn(operation);
  if (txn == nullptr) return std::nullopt;
  for (const kv::KeyRange& keys : kv::FindComputedWrites(*txn)) {
    const auto after = std::ranges::upper_bound(roots_, keys.begin);
    if (MayAffect(keys.begin)) return *std::prev(after);
    if (after != roots_.end() && keys.Contains(*after)) return *after;
  }
  return std::nullopt;
}

bool SchemaIndex::MayAffect(const kv::Operation& operation) const {
  if (FindComputedWrite(operation).has_value()) return true;
  return AnyWrite(operation, [this](const kv::PutOp* put, const kv::KeyRange* deleted) {
    return put != nullptr ? MayAffect(std::string_view(put->key)) : MayAffect(*deleted);
  });
}

node::WriteCheck::Kind SchemaIndex::Classify(const kv::Operation& operation) const {
  using Kind = node::WriteCheck::Kind;
  // Check refuses a computed write. Its numbered keys are not authorised, so it must get no turn.
  if (!MayAffect(operation) || FindComputedWrite(operation).has_value()) return Kind::kPlain;
  if (WritesInto(operation, kv::PrefixRange(kSchemaPrefix))) return Kind::kSchema;
  const auto is_written = [&](const kv::KeyRange& keys) { return WritesInto(operation, keys); };
  return std::ranges::any_of(trees_and_schemas_, is_written) ? Kind::kTree : Kind::kPlain;
}

// The state of one call of Check.
struct SchemaIndex::Job {
  Status AddSchema(const kv::PutOp& put) {
    KEEL_RETURN_IF_ERROR(RefuseLease(put));
    if (put.ignore_value) return {};
    KEEL_ASSIGN_OR_RETURN(const auto target, schema::SchemaTarget::FromKey(put.key));
    KEEL_ASSIGN_OR_RETURN(const auto schema, schema::Schema::Compile(put.value, &budget));
    new_schemas[&put] = std::make_shared<const schema::PrefixSchema>(
        schema::PrefixSchema{.target = target, .schema = schema});
    return {};
  }

  const kv::ReadView& view;
  const kv::Command& command;
  schema::Budget budget;
  std::map<const kv::PutOp*, Compiled> new_schemas;
};

Result<SchemaIndex::Compiled> SchemaIndex::Compile(const kv::ReadView& view, const Entry& entry,
                                                   schema::Budget* budget) const {
  const MutexLock lock(&mutex_);
  if (const auto found = compiled_.find(&entry); found != compiled_.end()) return found->second;
  const auto stored = view.Get(entry.target.Key(), view.revision());
  if (!stored.ok()) return ReadFailure(stored.status());
  KEEL_CHECK(stored->has_value()) << "the view lacks a schema of its index";
  Result<schema::Schema> schema = schema::Schema::Compile((*stored)->value, budget);
  if (budget->is_used_up()) {
    return AsViolation(InvalidArgument("loading the schema for " + entry.target.Describe() +
                                       " is too much work for this write: try again, write less "
                                       "at once, or simplify the schemas"));
  }
  // A member of another version has accepted it, or it was copied from another cluster.
  if (!schema.ok()) {
    return FailedPrecondition("etcdserver: this member cannot use the schema for " +
                              schema::QuoteName(entry.target.prefix) +
                              "; replace or remove it: " + std::string(schema.status().message()));
  }
  if (compiled_bytes_ + schema->memory_bytes_max() > compiled_bytes_max_) {
    compiled_.clear();
    compiled_bytes_ = 0;
  }
  compiled_bytes_ += schema->memory_bytes_max();
  return compiled_[&entry] = std::make_shared<const schema::PrefixSchema>(
             schema::PrefixSchema{.target = entry.target, .schema = *std::move(schema)});
}

void SchemaIndex::DropCompiled() const {
  if (!mutex_.TryLock()) return;
  compiled_.clear();
  compiled_bytes_ = 0;
  mutex_.Unlock();
}

Status SchemaIndex::CheckTarget(const schema::SchemaTarget& target, const Entry* stored,
                                Job* job) const {
  const kv::Command& command = job->command;
  const kv::KeyRange keys = kv::PrefixRange(target.prefix);
  if (!WritesInto(command.operation, keys)) return {};
  SchemaOutcomes outcomes(target);
  if (target.scope == SchemaScope::kTree) {
    // The result of the check says something about all keys of the tree.
    if (job->view.auth().CheckKeys(command.origin, keys, KeyAccessKind::kRead) !=
        kv::KvError::kNone) {
      return PermissionDenied("etcdserver: permission denied: " + schema::QuoteName(target.prefix) +
                              " has a schema for the whole tree, so its writers need permission to "
                              "read all of it");
    }
    const auto* remove = std::get_if<kv::DeleteRangeOp>(&command.operation);
    if (remove != nullptr && Covers(remove->keys, keys)) return {};
    KEEL_RETURN_IF_ERROR(outcomes.ReadTree(job->view, stored != nullptr));
  }
  SchemaOutcomes::Paths paths(1);
  if (!outcomes.Follow(command.operation, &paths)) {
    return AsViolation(InvalidArgument("the transaction has more than " +
                                       std::to_string(kOutcomesMax) + " possible results for " +
                                       schema::QuoteName(target.prefix) + ": use fewer branches"));
  }
  for (const SchemaOutcomes::Path& path : paths) {
    if (path.writes.empty()) continue;
    Compiled schema;
    if (path.schema.has_value()) {
      const auto* put = std::get_if<const kv::PutOp*>(&*path.schema);
      if (put != nullptr) schema = job->new_schemas.at(*put);
    } else if (stored != nullptr) {
      KEEL_ASSIGN_OR_RETURN(schema, Compile(job->view, *stored, &job->budget));
    }
    if (schema == nullptr) continue;
    KEEL_RETURN_IF_ERROR(AsViolation(outcomes.Check(path, *schema, &job->budget)));
  }
  return {};
}

Result<std::vector<kv::Compare>> SchemaIndex::Check(const kv::ReadView& view,
                                                    const kv::Command& command) const {
  std::vector<kv::Compare> compares;
  if (!MayAffect(command.operation)) return compares;
  if (const auto prefix = FindComputedWrite(command.operation)) return RefuseComputedWrite(*prefix);
  Job job{.view = view, .command = command};
  std::set<std::string_view> added;  // the keys of schemas that do not exist yet
  const Status new_schemas =
      CheckPuts(command.operation, kv::PrefixRange(kSchemaPrefix), [&](const kv::PutOp& put) {
        const auto is_replaced = [&](const Entry& entry) { return entry.target.Key() == put.key; };
        if (std::ranges::none_of(entries_, is_replaced) && added.insert(put.key).second &&
            entries_.size() + added.size() > kSchemasMax) {
          return InvalidArgument("a cluster can have at most " + std::to_string(kSchemasMax));
        }
        return job.AddSchema(put);
      });
  KEEL_RETURN_IF_ERROR(new_schemas.WithContext(schema::kInvalidSchema).WithContext("etcdserver"));
  const kv::TxnOp* const txn = TxnIn(command.operation);
  const kv::KeySet computed(txn == nullptr || added.empty() ? std::vector<kv::KeyRange>()
                                                            : kv::FindComputedWrites(*txn));
  for (const std::string_view key : added) {
    const Result<schema::SchemaTarget> target = schema::SchemaTarget::FromKey(key);
    if (!target.ok()) continue;
    if (computed.Overlaps(kv::PrefixRange(target->prefix))) {
      return RefuseComputedWrite(target->prefix);
    }
    KEEL_RETURN_IF_ERROR(CheckTarget(*target, nullptr, &job));
  }
  const kv::Placeholders placeholders =
      txn == nullptr ? kv::Placeholders() : kv::Placeholders(*txn);
  for (const Entry& entry : entries_) {
    if (!WritesInto(command.operation, entry.keys)) continue;
    KEEL_RETURN_IF_ERROR(CheckTarget(entry.target, &entry, &job));
    // Apply would refuse a compare of a key that has a placeholder, or that the user may not read.
    kv::KeyRange key{.begin = entry.target.Key()};
    if (placeholders.OccurIn(key)) continue;
    if (view.auth().CheckKeys(command.origin, key, KeyAccessKind::kRead) != kv::KvError::kNone)
      continue;
    compares.push_back(
        {.keys = std::move(key), .target = kv::CompareTarget::kMod, .number = entry.mod.value()});
  }
  return compares;
}

}  // namespace keel::server_api
