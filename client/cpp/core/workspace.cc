#include "client/cpp/core/workspace.h"

#include <algorithm>
#include <exception>

#include "base/bytes.h"
#include "base/numbers.h"

namespace keel::client {

namespace {

// These are below a server's default limit of 128 operations, of which ShardedKv needs one.
constexpr size_t kFetchReadsMax = 100;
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

KeyRange RangeToList(const std::string& prefix, const ListOptions& options,
                     const std::string& after) {
  KeyRange range = KeyRange::Prefix(prefix);
  if (after.empty()) return range;
  if (options.descending) {
    range.end = prefix + after;
  } else {
    range.begin = prefix + after + '\0';
  }
  return range;
}

// The application's functions may run on the client's I/O thread, where nobody else could catch.
Result<std::vector<internal::IndexEntry>> FindEntries(const internal::RowIndexes& indexes,
                                                      std::string_view value) {
  try {
    return indexes.find_entries(value);
  } catch (const std::exception& error) {
    return InvalidArgument(std::string("an index or a codec has thrown: ") + error.what());
  } catch (...) {
    return InvalidArgument("an index or a codec has thrown an exception");
  }
}

Status TakenNumberError(std::string_view key) {
  return ExplainTakenNumber(AlreadyExists("the key already exists: " + QuoteKey(key)));
}

void ReplaceAll(const std::string& placeholder, int64_t number, std::string* text) {
  for (size_t at = text->find(placeholder); at != std::string::npos; at = text->find(placeholder)) {
    text->replace(at, placeholder.size(), PadNumber(static_cast<uint64_t>(number)));
  }
}

}  // namespace

Status internal::NameKeyIn(const Status& error, std::string_view key) {
  return error.WithContext(QuoteKey(key));
}

Status ExplainTakenNumber(const Status& exists) {
  return exists.WithContext("cannot append a row: set the table's counter to its highest id");
}

// ---- stored keys ----

const std::vector<KeyValue>& Workspace::Fetch(const ReadId& id, Use use) {
  const auto [read, is_new] = reads_.try_emplace(id);
  if (is_new) wanted_.push_back(id);
  read->second.use = std::max(read->second.use, use);
  return read->second.kvs;
}

const KeyValue* Workspace::FetchKey(const std::string& key, Use use) {
  // A key with a new number does not exist yet.
  if (FindPlaceholder(key) != std::string::npos) return nullptr;
  const std::vector<KeyValue>& found = Fetch({key, "", 0, false}, use);
  return found.empty() ? nullptr : &found.front();
}

Txn Workspace::PlanFetch() {
  for (const ReadId& id : std::exchange(earlier_reads_, {})) Fetch(id, Use::kNone);
  fetching_ = std::min(wanted_.size(), kFetchReadsMax);
  Txn txn;
  for (size_t i = 0; i < fetching_; ++i) {
    const auto& [begin, end, limit, is_descending] = wanted_[i];
    txn.Then(GetRequest{
        .range = {.begin = begin, .end = end},
        .limit = limit,
        .revision = revision_,
        .order = is_descending ? GetRequest::Order::kDescend : GetRequest::Order::kNone});
  }
  return txn;
}

void Workspace::OnFetched(const TxnResult& result) {
  if (revision_.IsNone()) revision_ = result.header.revision;
  for (size_t i = 0; i < fetching_; ++i) {
    reads_[wanted_.front()].kvs = result.Get(i).kvs;
    wanted_.pop_front();
  }
}

void Workspace::Restart() {
  Workspace next;
  next.is_etcd_ = is_etcd_;
  for (const auto& [id, read] : reads_) {
    if (read.use != Use::kNone) next.earlier_reads_.push_back(id);
  }
  *this = std::move(next);
}

// ---- counters ----

// Finds the first placeholder that only the server can replace.
size_t Workspace::FindPlaceholder(std::string_view text) const {
  size_t first = std::string::npos;
  for (const Write* add : numbers_) {
    if (!add->is_local) first = std::min(first, text.find(add->number->placeholder));
  }
  return first;
}

std::string Workspace::FillInSums(std::string text) const {
  for (const Write* add : numbers_) {
    if (add->is_local) ReplaceAll(add->number->placeholder, add->sum, &text);
  }
  return text;
}

void Workspace::MakeNumbersLocal() {
  for (Write* add : numbers_) add->is_local = true;
}

bool Workspace::ResolveNumbers() {
  const bool has_any = !std::ranges::all_of(numbers_, &Write::is_local);
  MakeNumbersLocal();
  return has_any;
}

// Follows the server's rules, and uses its words.
Status Workspace::AddLocally(const std::string& key, bool is_first, Write* add, Pending* pending) {
  const KeyValue* const stored = is_first ? FetchKey(key) : nullptr;
  const std::optional<int64_t> old =
      ParseNumber<int64_t>(stored != nullptr ? stored->value : pending->value.value_or("0"));
  if (!old.has_value()) {
    return FailedPrecondition("the value is not a decimal 64-bit number: " + QuoteKey(key));
  }
  if (__builtin_add_overflow(*old, add->delta, &add->sum)) {
    return OutOfRange("the counter would overflow 64 bits: " + QuoteKey(key));
  }
  if (add->sum < add->bounds.min.value_or(INT64_MIN) ||
      add->sum > add->bounds.max.value_or(INT64_MAX)) {
    return OutOfRange("the counter would be outside its bounds: " + QuoteKey(key));
  }
  if (add->sum < 0 && !add->number->placeholder.empty()) {
    return OutOfRange("a negative number cannot replace a placeholder: " + QuoteKey(key));
  }
  pending->value = std::to_string(add->sum);
  return {};
}

// ---- pending changes ----

Result<Workspace::Changes> Workspace::ApplyLog() {
  numbers_.clear();
  Changes changes;
  bool must_repeat = false;  // an earlier Add has become local
  for (Write& write : log_) {
    const auto [change, is_first] = changes.try_emplace(FillInSums(write.key));
    Pending& pending = change->second;
    // The server changes a key only once in a transaction.
    if (pending.add != nullptr) {
      std::exchange(pending.add, nullptr)->is_local = true;
      must_repeat = true;
    }
    if (write.indexes.find_entries) pending.indexes = &write.indexes;
    if (write.number != nullptr) {
      write.is_local = write.is_local || is_etcd_ || !is_first;
      // The server takes no placeholder from a counter whose own key is numbered, and the client
      // can add only if it knows the key and the value.
      if ((write.is_local || !write.number->placeholder.empty()) &&
          FindPlaceholder(change->first + '\0' + pending.value.value_or("")) != std::string::npos) {
        MakeNumbersLocal();
        must_repeat = true;
      }
      if (!write.is_local) {
        pending.add = &write;
      } else if (!must_repeat) {
        KEEL_RETURN_IF_ERROR(AddLocally(change->first, is_first, &write, &pending));
      }
      if (!write.number->placeholder.empty()) numbers_.push_back(&write);
    } else if (write.value.has_value()) {
      if (write.is_appended && pending.value.has_value() && !must_repeat) {
        return TakenNumberError(change->first);
      }
      if (write.is_appended && is_first) pending.must_be_new = true;
      pending.value = FillInSums(*write.value);
      if (IsSet(write.expiry)) pending.expiry = write.expiry;
    } else {
      pending.value.reset();
      pending.expiry = Expiry{.never = true};
    }
  }
  if (!must_repeat) return changes;
  changes.clear();
  return ApplyLog();
}

// An index may transform its value, so the placeholder need not show in its entries.
bool Workspace::IndexesNumber(const Pending& row) const {
  if (row.indexes == nullptr || !row.value.has_value()) return false;
  if (FindPlaceholder(*row.value) == std::string::npos) return false;
  std::string with_digits = *row.value;
  for (const Write* add : numbers_) ReplaceAll(add->number->placeholder, 1, &with_digits);
  const auto one = FindEntries(*row.indexes, *row.value);
  const auto other = FindEntries(*row.indexes, with_digits);
  return !one.ok() || !other.ok() ||
         !std::ranges::equal(*one, *other, {}, &internal::IndexEntry::key,
                             &internal::IndexEntry::key);
}

void Workspace::KeepExpiry(const std::string& key, Expiry* expiry) {
  if (IsSet(*expiry)) return;
  if (const KeyValue* const stored = FetchKey(key)) {
    expiry->expires_at_ms = stored->expires_at_ms;
    expiry->lease = stored->lease;
  }
}

Status Workspace::DeleteOldEntries(const Changes& rows, Changes* entries) {
  for (const auto& [key, row] : rows) {
    const KeyValue* const old = row.indexes != nullptr ? FetchKey(key) : nullptr;
    if (old == nullptr) continue;
    const auto found = FindEntries(*row.indexes, old->value);
    if (!found.ok()) return internal::NameKeyIn(found.status(), key);
    for (const internal::IndexEntry& entry : *found) {
      const std::string entry_key = FillInSums(entry.key);
      if (entry.is_unique) {
        // If the row is older than the index, the entry may belong to another row.
        const KeyValue* const owner = FetchKey(entry_key);
        if (owner == nullptr || owner->value != FillInSums(row.indexes->id)) continue;
      }
      entries->try_emplace(entry_key);
    }
  }
  return {};
}

Status Workspace::PutNewEntries(bool checks_unique, Changes* rows, Changes* entries) {
  for (auto& [key, row] : *rows) {
    if (row.indexes == nullptr || !row.value.has_value()) continue;
    KeepExpiry(key, &row.expiry);
    const std::string id = FillInSums(row.indexes->id);
    const auto found = FindEntries(*row.indexes, *row.value);
    if (!found.ok()) return internal::NameKeyIn(found.status(), key);
    for (const internal::IndexEntry& entry : *found) {
      const auto [change, is_first] = entries->try_emplace(FillInSums(entry.key));
      if (entry.is_unique && checks_unique) {
        const KeyValue* const stored = is_first ? FetchKey(change->first) : nullptr;
        if ((stored != nullptr ? stored->value : change->second.value.value_or(id)) != id) {
          return AlreadyExists("another row has the same value in a unique index: " +
                               QuoteKey(change->first));
        }
      }
      change->second.value = id;
      change->second.expiry = IsSet(row.expiry) ? row.expiry : Expiry{.never = true};
    }
  }
  return {};
}

Result<Workspace::Changes> Workspace::ComputeChanges(bool checks_unique) {
  KEEL_ASSIGN_OR_RETURN(Changes changes, ApplyLog());
  // Until the counters are fetched, their numbers would name the wrong rows.
  if (needs_fetch()) return changes;
  if (std::ranges::any_of(changes, [this](const auto& one) { return IndexesNumber(one.second); })) {
    MakeNumbersLocal();
    return ComputeChanges(checks_unique);
  }
  for (const auto& [key, pending] : changes) {
    if (pending.must_be_new && FetchKey(key) != nullptr) return TakenNumberError(key);
  }
  // All old entries go first, so that two rows can exchange their unique values.
  Changes entries;
  KEEL_RETURN_IF_ERROR(DeleteOldEntries(changes, &entries));
  KEEL_RETURN_IF_ERROR(PutNewEntries(checks_unique, &changes, &entries));
  changes.merge(entries);
  return changes;
}

// ---- reads ----

Result<Workspace::Changes> Workspace::ComputeChangesFor(const KeyRange& range) {
  KEEL_ASSIGN_OR_RETURN(Changes changes, ComputeChanges(/*checks_unique=*/false));
  bool needs_numbers = false;
  for (const auto& [key, pending] : changes) {
    if (const size_t at = FindPlaceholder(key); at != std::string::npos) {
      needs_numbers = needs_numbers || Overlap(range, KeyRange::Prefix(key.substr(0, at)));
    } else if (range.Contains(key) && pending.add != nullptr) {
      pending.add->is_local = true;
      return ComputeChangesFor(range);
    } else if (range.Contains(key) && pending.value.has_value()) {
      needs_numbers = needs_numbers || FindPlaceholder(*pending.value) != std::string::npos;
    }
  }
  if (!needs_numbers) return changes;
  MakeNumbersLocal();
  return ComputeChangesFor(range);
}

// Returns the keys of the range with the changes applied. With a limit, it may return more than
// that, and only so many of the first ones are right.
std::map<std::string, std::string> Workspace::Merge(const Changes& changes, const KeyRange& range,
                                                    const ListOptions& options, Use use) {
  std::vector<const Changes::value_type*> own;
  uint64_t deletes = 0;
  for (auto at = changes.lower_bound(range.begin); at != changes.end() && range.Contains(at->first);
       ++at) {
    own.push_back(&*at);
    if (!at->second.value.has_value()) ++deletes;
  }
  std::map<std::string, std::string> merged;
  if (!range.IsOne()) {
    const bool has_limit = options.limit != 0 && options.limit < INT64_MAX - deletes;
    const ReadId id{range.begin, range.end, has_limit ? options.limit + deletes : 0,
                    options.descending};
    for (const KeyValue& kv : Fetch(id, use)) merged.emplace(kv.key, kv.value);
  } else if (const KeyValue* const stored = own.empty() ? FetchKey(range.begin, use) : nullptr) {
    merged.emplace(stored->key, stored->value);
  }
  for (const Changes::value_type* change : own) {
    merged.erase(change->first);
    if (change->second.value.has_value()) merged.emplace(change->first, *change->second.value);
  }
  return merged;
}

internal::StoredRows Workspace::Read(const internal::Query& query) {
  KEEL_RETURN_IF_ERROR(query.error);
  const ListOptions& options = query.options;
  // The query itself may contain placeholders.
  KEEL_RETURN_IF_ERROR(ApplyLog().status());
  if (FindPlaceholder(query.key + options.after.text()) != std::string::npos) {
    MakeNumbersLocal();
    KEEL_RETURN_IF_ERROR(ApplyLog().status());
  }
  KeyRange range = KeyRange::One(FillInSums(query.key));
  if (query.is_prefix) range = RangeToList(range.begin, options, FillInSums(options.after.text()));
  if (query.rows_prefix.has_value()) {
    const KeyRange table = KeyRange::Prefix(FillInSums(*query.rows_prefix));
    KEEL_RETURN_IF_ERROR(ComputeChangesFor(table).status());
  }
  KEEL_ASSIGN_OR_RETURN(const Changes changes, ComputeChangesFor(range));
  const std::map<std::string, std::string> merged = Merge(changes, range, options, Use::kDirect);
  std::vector<std::pair<std::string, std::string>> found(merged.begin(), merged.end());
  if (options.descending) std::ranges::reverse(found);
  if (options.limit != 0 && found.size() > options.limit) found.resize(options.limit);

  std::vector<internal::StoredRow> rows;
  for (auto& [key, value] : found) {
    if (!query.rows_prefix.has_value()) {
      // A placeholder is as long as its digits.
      rows.push_back({key, {key.substr(query.key.size()), std::move(value)}});
      continue;
    }
    // The entry of a unique index has no id in its key, by which a page could begin after it.
    const std::string after = FillInSums(options.after.text());
    if (!after.empty() && (options.descending ? value >= after : value <= after)) continue;
    const KeyRange row = KeyRange::One(FillInSums(*query.rows_prefix) + value);
    for (auto& [row_key, row_value] : Merge(changes, row, {}, Use::kIndexed)) {
      rows.push_back({row_key, {value, std::move(row_value)}});
    }
  }
  return rows;
}

// ---- the commit ----

Txn::Step Workspace::PlanWrite(const std::string& key, Pending pending, bool may_nest) {
  if (!pending.value.has_value()) return DeleteRequest{.range = KeyRange::One(key)};
  PutRequest put{.key = key, .value = std::move(*pending.value)};
  put.create_only = pending.must_be_new && FindPlaceholder(key) != std::string::npos;
  if (may_nest && !IsSet(pending.expiry) && FindPlaceholder(key) == std::string::npos &&
      !reads_.contains({key, "", 0, false})) {
    // The server keeps the expiry of a key that was not read, which saves a call and conflicts.
    PutRequest keeping = put;
    keeping.ignore_lease = true;
    return Txn().If(Exists(key)).Then(std::move(keeping)).Else(std::move(put));
  }
  KeepExpiry(key, &pending.expiry);
  put.lease = pending.expiry.lease;
  put.expires_at_ms = pending.expiry.expires_at_ms;
  if (pending.expiry.ttl.has_value()) put.ttl = std::max(*pending.expiry.ttl, Milliseconds(1));
  return put;
}

std::vector<Compare> Workspace::PlanConditions(Use use_min) const {
  std::vector<Compare> conditions;
  for (const auto& [id, read] : reads_) {
    if (read.use < use_min) continue;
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
    if (is_etcd_) {
      for (const KeyValue& kv : read.kvs) conditions.push_back(Exists(kv.key));
    } else if (!read.kvs.empty()) {
      conditions.push_back(CountOf(range) == read.kvs.size());
    }
  }
  return conditions;
}

Result<Txn> Workspace::PlanCommit() {
  KEEL_ASSIGN_OR_RETURN(Changes changes, ComputeChanges(/*checks_unique=*/true));
  Txn txn;
  if (needs_fetch()) return txn;
  // The Adds come first, because their placeholders are valid only after them.
  for (const Write& write : log_) {
    if (write.number == nullptr) continue;
    if (write.number->was_read_early) {
      return FailedPrecondition("the value() of " + QuoteKey(write.key) +
                                " is not known before the commit: use the Number's text()");
    }
    if (write.is_local) continue;
    txn.Then(AddRequest{.key = FillInSums(write.key),
                        .delta = write.delta,
                        .min = write.bounds.min,
                        .max = write.bounds.max,
                        .placeholder = write.number->placeholder});
  }
  size_t values_bytes = 0;
  for (const auto& [key, pending] : changes) {
    if (pending.value.has_value()) values_bytes += pending.value->size();
  }
  const bool may_nest =
      values_bytes <= kRepeatedValuesBytesMax &&
      std::max(changes.size(), PlanConditions(Use::kIndexed).size()) < kConditionsMax;
  for (auto& [key, pending] : changes) {
    // A row that was appended and deleted again must not delete an older row with its number.
    if (pending.must_be_new && !pending.value.has_value()) continue;
    if (pending.add == nullptr) txn.Then(PlanWrite(key, std::move(pending), may_nest));
  }
  // Conditions on rows from an index only notice writes that bypass the table, so they may be left
  // out.
  std::vector<Compare> conditions = PlanConditions(Use::kIndexed);
  if (conditions.size() >= kConditionsMax) conditions = PlanConditions(Use::kDirect);
  for (Compare& condition : conditions) txn.If(std::move(condition));
  return txn;
}

void Workspace::OnCommitted(const TxnResult& result) {
  revision_ = result.header.revision;
  size_t step = 0;
  for (const Write& write : log_) {
    if (write.number == nullptr) continue;
    write.number->value = write.is_local ? write.sum : result.Add(step++).value;
  }
}

}  // namespace keel::client
