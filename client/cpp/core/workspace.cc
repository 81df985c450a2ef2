#include "client/cpp/core/workspace.h"

#include <algorithm>
#include <variant>

#include "base/bytes.h"
#include "base/numbers.h"

namespace keel::client {

namespace {

// This leaves one of a server's default limit of 128 operations for the writes.
constexpr size_t kConditionsMax = 127;
// Up to this size of all values, a commit may contain a value twice.
constexpr size_t kRepeatedValuesBytesMax = size_t{64} << 10;
constexpr size_t kKeyBytesShownMax = 255;

std::string QuoteKey(std::string_view key) {
  return "key \"" + ToPrintable(key, kKeyBytesShownMax) + "\"";
}

bool IsSet(const Expiry& expiry) {
  return expiry.ttl.has_value() || expiry.expires_at_ms != 0 || !expiry.lease.IsNone() ||
         expiry.never;
}

bool Overlap(const KeyRange& a, const KeyRange& b) {
  return a.Contains(b.begin) || b.Contains(a.begin);
}

KeyRange RangeToList(const std::string& prefix, const ListOptions& options) {
  KeyRange range = KeyRange::Prefix(prefix);
  const std::string& after = options.after.text();
  if (after.empty()) return range;
  if (options.descending) {
    range.end = prefix + after;
  } else {
    range.begin = prefix + after + '\0';
  }
  return range;
}

// Returns the keys that an Add or a write to a table may change.
KeyRange RangeWrittenBy(const Txn::Step& step) {
  if (const auto* insert = std::get_if<InsertRequest>(&step)) {
    const std::string key = insert->table + "/" + insert->id;
    return insert->id.empty() ? KeyRange::Prefix(key) : KeyRange::One(key);
  }
  if (const auto* update = std::get_if<UpdateRequest>(&step)) {
    return KeyRange::One(update->table + "/" + update->id);
  }
  if (const auto* enqueue = std::get_if<EnqueueRequest>(&step)) {
    return KeyRange::Prefix(enqueue->queue + "/");
  }
  if (const auto* settle = std::get_if<SettleRequest>(&step)) {
    return KeyRange::One(settle->queue + "/" + KeyPart(settle->number).text());
  }
  return KeyRange::One(std::get<AddRequest>(step).key);
}

Status ReadAfterWriteError(const KeyRange& range) {
  return InvalidArgument(
      "the transaction has already written to this table or row, so read first: " +
      QuoteKey(range.begin));
}

}  // namespace

Status internal::NameKeyIn(const Status& error, std::string_view key) {
  return error.WithContext(QuoteKey(key));
}

// ---- stored keys ----

const std::vector<KeyValue>& Workspace::Fetch(const ReadId& id) {
  const auto [read, is_new] = reads_.try_emplace(id);
  if (is_new) wanted_.push_back(id);
  read->second.is_used = true;
  return read->second.kvs;
}

const KeyValue* Workspace::FetchKey(const std::string& key) {
  const std::vector<KeyValue>& found = Fetch({key, "", 0, false});
  return found.empty() ? nullptr : &found.front();
}

Txn Workspace::PlanFetch(size_t reads_max) {
  for (const ReadId& id : std::exchange(earlier_reads_, {})) {
    if (reads_.try_emplace(id).second) wanted_.push_back(id);
  }
  fetching_ = std::min(wanted_.size(), reads_max - (wanted_query_.has_value() ? 1 : 0));
  Txn txn;
  for (size_t i = 0; i < fetching_; ++i) {
    const auto& [begin, end, limit, is_descending] = wanted_[i];
    txn.Then(GetRequest{
        .range = {.begin = begin, .end = end},
        .limit = limit,
        .revision = revision_,
        .order = is_descending ? GetRequest::Order::kDescend : GetRequest::Order::kNone});
  }
  if (wanted_query_.has_value()) {
    QueryRequest query = *wanted_query_;
    query.revision = revision_;
    txn.Then(std::move(query));
  }
  return txn;
}

void Workspace::OnFetched(const TxnResult& result) {
  if (revision_.IsNone()) revision_ = result.header.revision;
  for (size_t i = 0; i < fetching_; ++i) {
    reads_[wanted_.front()].kvs = result.Get(i).kvs;
    wanted_.pop_front();
  }
  if (wanted_query_.has_value()) queries_.emplace_back(*wanted_query_, result.Query(fetching_));
  wanted_query_.reset();
}

void Workspace::Restart() {
  Workspace next;
  for (const auto& [id, read] : reads_) {
    if (read.is_used) next.earlier_reads_.push_back(id);
  }
  *this = std::move(next);
}

// ---- pending changes ----

void Workspace::LogPut(std::string key, std::optional<std::string> value, Expiry expiry) {
  local_keys_.insert(key);
  log_.push_back(
      {.range = KeyRange::One(std::move(key)), .value = std::move(value), .expiry = expiry});
}

void Workspace::LogStep(Txn::Step step, std::shared_ptr<internal::NumberState> number) {
  KeyRange range = RangeWrittenBy(step);
  log_.push_back({.range = std::move(range), .step = std::move(step), .number = std::move(number)});
}

std::optional<uint32_t> Workspace::FindInsert(const internal::NumberState* number) const {
  uint32_t inserts = 0;
  for (const Write& write : log_) {
    if (!write.step.has_value() || !std::holds_alternative<InsertRequest>(*write.step)) continue;
    if (write.number.get() == number) return inserts;
    ++inserts;
  }
  return std::nullopt;
}

bool Workspace::IsLocal(const Write& write) const {
  if (!write.step.has_value()) return true;
  return std::holds_alternative<AddRequest>(*write.step) && local_keys_.contains(write.range.begin);
}

// Follows the server's rules, and uses its words.
Status Workspace::AddLocally(bool is_first, Write* write, Pending* pending) {
  const auto& add = std::get<AddRequest>(*write->step);
  const KeyValue* const stored = is_first ? FetchKey(add.key) : nullptr;
  const std::optional<int64_t> old =
      ParseNumber<int64_t>(stored != nullptr ? stored->value : pending->value.value_or("0"));
  if (!old.has_value()) {
    return FailedPrecondition("the value is not a decimal 64-bit number: " + QuoteKey(add.key));
  }
  if (__builtin_add_overflow(*old, add.delta, &write->sum)) {
    return OutOfRange("the counter would overflow 64 bits: " + QuoteKey(add.key));
  }
  if (write->sum < add.min.value_or(INT64_MIN) || write->sum > add.max.value_or(INT64_MAX)) {
    const std::string bound = write->sum < add.min.value_or(INT64_MIN)
                                  ? "min " + std::to_string(add.min.value_or(INT64_MIN))
                                  : "max " + std::to_string(add.max.value_or(INT64_MAX));
    return OutOfRange("the counter would be outside its bounds (value " + std::to_string(*old) +
                      ", delta " + std::to_string(add.delta) + ", " + bound +
                      "): " + QuoteKey(add.key));
  }
  pending->value = std::to_string(write->sum);
  return {};
}

Result<Workspace::Changes> Workspace::ApplyLog() {
  Changes changes;
  for (Write& write : log_) {
    if (!IsLocal(write)) continue;
    const auto [change, is_first] = changes.try_emplace(write.range.begin);
    Pending& pending = change->second;
    pending.last = &write;
    if (write.step.has_value()) {
      KEEL_RETURN_IF_ERROR(AddLocally(is_first, &write, &pending));
    } else if (write.value.has_value()) {
      pending.value = write.value;
      if (IsSet(write.expiry)) pending.expiry = write.expiry;
    } else {
      pending.value.reset();
      pending.expiry = Expiry{.never = true};
    }
  }
  return changes;
}

// ---- reads ----

Result<internal::StoredRows> Workspace::Read(const internal::ReadRequest& request) {
  if (request.prefix.has_value()) return List(*request.prefix, request.options);
  if (!request.query.has_value()) return ReadKeys(request.keys);
  KEEL_RETURN_IF_ERROR(request.query->status());
  return RunQuery(**request.query);
}

Status Workspace::PrepareRead(const KeyRange& range) {
  for (const Write& write : log_) {
    if (IsLocal(write) || !Overlap(write.range, range)) continue;
    if (!std::holds_alternative<AddRequest>(*write.step)) return ReadAfterWriteError(range);
    local_keys_.insert(write.range.begin);
  }
  return {};
}

Result<internal::StoredRows> Workspace::ReadKeys(const std::vector<std::string>& keys) {
  for (const std::string& key : keys) KEEL_RETURN_IF_ERROR(PrepareRead(KeyRange::One(key)));
  KEEL_ASSIGN_OR_RETURN(const Changes changes, ApplyLog());
  internal::StoredRows rows;
  for (const std::string& key : keys) {
    std::optional<KeyValue>& row = rows.kvs.emplace_back();
    if (const auto own = changes.find(key); own != changes.end()) {
      if (own->second.value.has_value()) row = KeyValue{.key = key, .value = *own->second.value};
    } else if (const KeyValue* const stored = FetchKey(key)) {
      row = *stored;
    }
  }
  return rows;
}

Result<internal::StoredRows> Workspace::List(const std::string& prefix,
                                             const ListOptions& options) {
  const KeyRange range = RangeToList(prefix, options);
  KEEL_RETURN_IF_ERROR(PrepareRead(range));
  KEEL_ASSIGN_OR_RETURN(const Changes changes, ApplyLog());
  std::map<std::string, std::optional<std::string>> merged;
  uint64_t deletes = 0;
  for (auto at = changes.lower_bound(range.begin); at != changes.end() && range.Contains(at->first);
       ++at) {
    merged.emplace(at->first, at->second.value);
    if (!at->second.value.has_value()) ++deletes;
  }
  const bool has_limit = options.limit != 0 && options.limit < INT64_MAX - deletes;
  const ReadId id{range.begin, range.end, has_limit ? options.limit + deletes : 0,
                  options.descending};
  for (const KeyValue& kv : Fetch(id)) merged.emplace(kv.key, kv.value);

  internal::StoredRows rows{.id_offset = prefix.size()};
  for (auto& [key, value] : merged) {
    if (value.has_value()) rows.kvs.emplace_back(KeyValue{.key = key, .value = std::move(*value)});
  }
  if (options.descending) std::ranges::reverse(rows.kvs);
  if (options.limit != 0 && rows.kvs.size() > options.limit) rows.kvs.resize(options.limit);
  return rows;
}

Result<internal::StoredRows> Workspace::RunQuery(const QueryRequest& query) {
  const KeyRange table = KeyRange::Prefix(query.table + "/");
  for (const Write& write : log_) {
    if (Overlap(write.range, table)) return ReadAfterWriteError(table);
  }
  for (const auto& [request, result] : queries_) {
    if (request != query) continue;
    return internal::StoredRows{.kvs = {result.rows.begin(), result.rows.end()},
                                .id_offset = table.begin.size(),
                                .cursor = result.cursor};
  }
  wanted_query_ = query;
  return internal::StoredRows();
}

// ---- the commit ----

Txn::Step Workspace::PlanWrite(const std::string& key, Pending pending, bool may_nest) {
  if (!pending.value.has_value()) return DeleteRequest{.range = KeyRange::One(key)};
  PutRequest put{.key = key, .value = std::move(*pending.value)};
  if (may_nest && !IsSet(pending.expiry) && !reads_.contains({key, "", 0, false})) {
    // The server keeps the expiry of a key that was not read, which saves a call and conflicts.
    PutRequest keeping = put;
    keeping.ignore_lease = true;
    return Txn().If(Exists(key)).Then(std::move(keeping)).Else(std::move(put));
  }
  if (const KeyValue* const stored = IsSet(pending.expiry) ? nullptr : FetchKey(key)) {
    pending.expiry = {.expires_at_ms = stored->expires_at_ms, .lease = stored->lease};
  }
  put.lease = pending.expiry.lease;
  put.expires_at_ms = pending.expiry.expires_at_ms;
  if (pending.expiry.ttl.has_value()) put.ttl = std::max(*pending.expiry.ttl, Milliseconds(1));
  return put;
}

std::vector<Compare> Workspace::PlanConditions() const {
  std::vector<Compare> conditions;
  for (const auto& [query, result] : queries_) {
    conditions.push_back(ResultIsUnchanged(query, result.digest));
  }
  for (const auto& [id, read] : reads_) {
    if (!read.is_used) continue;
    const auto& [begin, end, limit, is_descending] = id;
    KeyRange range{.begin = begin, .end = end};
    if (range.IsOne()) {
      const Revision expected = read.kvs.empty() ? Revision() : read.kvs[0].mod_revision;
      conditions.push_back(ModRevisionOf(range) == expected);
      continue;
    }
    // The keys beyond a full page do not matter.
    if (limit != 0 && read.kvs.size() == limit) {
      if (is_descending) {
        range.begin = read.kvs.back().key;
      } else {
        range.end = read.kvs.back().key + '\0';
      }
    }
    // The first condition finds puts, and the others find deletes.
    conditions.push_back(ModRevisionOf(range) < revision_.Next());
    if (!read.kvs.empty()) conditions.push_back(CountOf(range) == read.kvs.size());
  }
  return conditions;
}

Result<Txn> Workspace::PlanCommit() {
  KEEL_ASSIGN_OR_RETURN(Changes changes, ApplyLog());
  Txn txn;
  if (needs_fetch()) return txn;
  size_t values_bytes = 0;
  for (const auto& [key, pending] : changes) {
    if (pending.value.has_value()) values_bytes += pending.value->size();
  }
  size_t steps = changes.size();
  for (const Write& write : log_) steps += IsLocal(write) ? 0 : 1;
  const bool may_nest = values_bytes <= kRepeatedValuesBytesMax &&
                        std::max(steps, PlanConditions().size()) < kConditionsMax;
  for (Write& write : log_) {
    if (write.number != nullptr && write.number->was_read_early) {
      return FailedPrecondition("the number for " + QuoteKey(write.range.begin) +
                                " is not known before the commit: read it afterwards");
    }
    write.position.reset();
    if (!IsLocal(write)) {
      write.position = txn.then_steps().size();
      txn.Then(*write.step);
    } else if (Pending& pending = changes.at(write.range.begin); pending.last == &write) {
      txn.Then(PlanWrite(write.range.begin, std::move(pending), may_nest));
    }
  }
  for (Compare& condition : PlanConditions()) txn.If(std::move(condition));
  return txn;
}

void Workspace::OnCommitted(const TxnResult& result) {
  revision_ = result.header.revision;
  for (const Write& write : log_) {
    if (write.number == nullptr) continue;
    if (!write.position.has_value()) {
      write.number->value = write.sum;
    } else if (std::holds_alternative<AddRequest>(*write.step)) {
      write.number->value = result.Add(*write.position).value;
    } else {
      write.number->value = result.Insert(*write.position).number;
    }
  }
}

}  // namespace keel::client
