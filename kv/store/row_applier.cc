#include "kv/store/row_applier.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "base/text.h"
#include "kv/command/counter.h"
#include "kv/table/row_counter.h"

namespace keel::kv {

namespace {

// A claim makes dead letters before it finds a task to hand out, until it reaches one of these
// limits. If it could exceed its budget, it would be refused at the same tasks for ever.
constexpr int kBuriedTasksMax = 16;
constexpr size_t kBuriedBytesMax = size_t{256} << 10;
// This is for a row of a query, and for a task that an earlier claim of the transaction has taken.
constexpr uint64_t kLookupCostBytes = kSearchCostBytes / 4;
constexpr char kQueueIndexAdvice[] = "keelctl table list shows the state of the queue's index";

}  // namespace

bool RowApplier::Refuse(const MaybeRefusal& refusal, std::string_view key) {
  if (refusal.has_value()) plan_.Refuse(RefuseForKey(refusal->error, key, refusal->details));
  return refusal.has_value();
}

const Table* RowApplier::FindTable(const std::string& name, bool is_queue) {
  const Table* const table = parts_.tables->Find(name);
  if (table != nullptr && table->is_queue == is_queue) return table;
  Refuse(table == nullptr ? RowRefusal{KvError::kNoSuchTable, "create it first"}
                          : RowRefusal{KvError::kBadTableRequest,
                                       is_queue ? "this is no queue" : "this is a queue"},
         name);
  return nullptr;
}

std::optional<JsonFields> RowApplier::ParseRow(const Table& table, const KeyValueView& row) {
  Result<JsonFields> fields = table.ParseRow(row);
  if (fields.ok()) return *std::move(fields);
  Refuse(RowRefusal{KvError::kBadRow, std::string(fields.status().message())}, row.key);
  return std::nullopt;
}

Result<std::optional<KeyValue>> RowApplier::Read(const std::string& key) {
  KEEL_ASSIGN_OR_RETURN(auto row, plan_.keys().Get(key, plan_.keys().revision()));
  plan_.Charge(kKeyCostBytes + (row.has_value() ? kParseCostBytes * row->value.size() : 0));
  return row;
}

void RowApplier::Rewrite(const KeyValue& row, std::string value) {
  if (plan_.keys().FindPut(row.key) == nullptr) old_values_.emplace(row.key, row.value);
  plan_.PutComputed({.key = row.key,
                     .value = std::move(value),
                     .lease = row.lease,
                     .expires_at_ms = row.expires_at_ms});
}

// ---- inserts ----

Result<uint64_t> RowApplier::FindHighestNumber(const Table& table, uint64_t last) {
  const KeyRange higher{RowKey(table.name, IdOfNumber(last + 1)),
                        RowKey(table.name, IdOfNumber(uint64_t{INT64_MAX} + 1))};
  const auto rows = plan_.keys().Walk(higher, plan_.keys().revision(), Direction::kBackward, true);
  while (!plan_.IsOverBudget() && rows->Next()) {
    plan_.Charge(PassCostBytes(rows->key()));
    if (const uint64_t number = NumberOfId(table.IdIn(rows->key()))) return number;
  }
  KEEL_RETURN_IF_ERROR(rows->status());
  return last;
}

void RowApplier::NoteWrittenNumbers() {
  while (noted_changes_ < plan_.changes().size()) {
    const auto* const put = std::get_if<const PutOp*>(&plan_.changes()[noted_changes_++]);
    const Table* const table = put == nullptr ? nullptr : parts_.tables->FindOf((*put)->key);
    // An update, a claim and the like change a row that the counter has already passed.
    if (table == nullptr || old_values_.contains((*put)->key)) continue;
    const uint64_t number = NumberOfId(table->IdIn((*put)->key));
    if (number == 0 || number > kFollowedNumberMax) continue;
    uint64_t& highest = written_numbers_[table->name];
    highest = std::max(highest, number);
  }
}

// This work is small and bounded for each table, so it is free unless a counter is no number.
Status RowApplier::PlanCounters() {
  if (parts_.tables->empty()) return {};
  NoteWrittenNumbers();
  const TxnKeys& keys = plan_.keys();
  for (const auto& [name, written] : written_numbers_) {
    const std::string key = CounterKey(name);
    if (plan_.HasFailed() || keys.IsDeleted(key)) continue;
    const Table& table = *parts_.tables->Find(name);
    KEEL_ASSIGN_OR_RETURN(const std::optional<KeyValue> counter, keys.Get(key, keys.revision()));
    uint64_t highest = 0;
    if (!counter.has_value()) {
      KEEL_ASSIGN_OR_RETURN(highest, FindLastNumber(keys, table, written, kFollowedNumberMax));
    } else if (counter->value.size() > kCounterBytesMax) {
      plan_.Charge(counter->value.size());
    }
    if (std::optional<PutOp> put = RaiseCounter(table, counter, std::max(written, highest)))
      plan_.Replace(*std::move(put));
  }
  return {};
}

Result<uint64_t> RowApplier::TakeNumber(const Table& table) {
  const std::string key = CounterKey(table.name);
  KEEL_ASSIGN_OR_RETURN(const std::optional<KeyValue> stored, Read(key));
  const KeyValue counter = stored.value_or(KeyValue{.key = key, .value = "0"});
  const int64_t last = ParseCounter(counter.value).value_or(-1);
  if (last < 0) Refuse(RowRefusal{KvError::kNotANumber, "or it is negative"}, key);
  NoteWrittenNumbers();
  uint64_t number =
      std::max(static_cast<uint64_t>(std::max<int64_t>(last, 0)), written_numbers_[table.name]) + 1;
  // Somebody may have deleted or lowered the counter.
  if (!stored.has_value()) {
    KEEL_ASSIGN_OR_RETURN(const uint64_t highest,
                          FindLastNumber(plan_.keys(), table, number - 1, kFollowedNumberMax));
    number = std::max(number, highest + 1);
  }
  KEEL_ASSIGN_OR_RETURN(const auto taken, plan_.keys().Get(RowKey(table.name, IdOfNumber(number)),
                                                           plan_.keys().revision(), false));
  if (taken.has_value()) {
    KEEL_ASSIGN_OR_RETURN(const uint64_t highest, FindHighestNumber(table, number - 1));
    number = highest + 1;
  }
  if (number > INT64_MAX) Refuse(RowRefusal{KvError::kOverflow}, key);
  Rewrite(counter, std::to_string(number));
  return number;
}

std::string RowApplier::MakeValue(const InsertOp& op, const std::string& key) {
  std::string value = op.value;
  if (!op.references.empty()) {
    Result<JsonFields> fields = JsonFields::Parse(op.value);
    Refuse(fields.ok() ? inserts_.SetReferences(op.references, key, &*fields)
                       : RowRefusal{KvError::kBadRow, std::string(fields.status().message())},
           op.table);
    if (fields.ok()) value = fields->ToJson();
  }
  if (!op.is_task) return value;
  const std::optional<std::string_view> body = ParseJsonValue(value);
  if (!body.has_value()) Refuse(RowRefusal{KvError::kBadRow, "the body must be JSON"}, op.table);
  return MakeTask(body.value_or(""), parts_.now_ms + op.after_ms);
}

Result<OpResult> RowApplier::Plan(const InsertOp& op) {
  InsertResult result;
  const Table* const table = FindTable(op.table, op.is_task);
  if (table == nullptr) return OpResult(result);
  // No worker could claim the task.
  if (op.is_task && std::ranges::count(table->indexes, IndexState::kFailed, &TableIndex::state) > 0)
    Refuse(RowRefusal{KvError::kNoIndex, kQueueIndexAdvice}, op.table);
  if (op.id.empty()) {
    KEEL_ASSIGN_OR_RETURN(result.number, TakeNumber(*table));
  }
  PutOp put{
      .key = inserts_.Resolve(RowKey(op.table, op.id.empty() ? IdOfNumber(result.number) : op.id))};
  inserts_.ForgetReferences(put.key);
  put.value = MakeValue(op, put.key);
  if (!op.id.empty()) {
    KEEL_ASSIGN_OR_RETURN(const auto old,
                          plan_.keys().Get(put.key, plan_.keys().revision(), false));
    if (old.has_value()) Refuse(RowRefusal{KvError::kKeyExists}, put.key);
  }
  if (!op.is_task && op.after_ms != 0) put.expires_at_ms = parts_.now_ms + op.after_ms;
  inserts_.Add(op, put.key, result.number);
  plan_.PutComputed(std::move(put));
  return OpResult(result);
}

// ---- updates and queries ----

Result<OpResult> RowApplier::Plan(const UpdateOp& op) {
  const Table* const table = FindTable(op.table, /*is_queue=*/false);
  if (table == nullptr) return OpResult();
  const std::string key = inserts_.Resolve(RowKey(op.table, op.id));
  KEEL_ASSIGN_OR_RETURN(const std::optional<KeyValue> row, Read(key));
  if (!row.has_value()) Refuse(RowRefusal{KvError::kRowNotFound}, key);
  const ChargeCost charge = [this](uint64_t bytes) {
    plan_.Charge(bytes);
    return !plan_.IsOverBudget();
  };
  std::optional<JsonFields> fields =
      plan_.HasFailed() ? std::nullopt : ParseRow(*table, ViewOf(*row));
  inserts_.ForgetReferences(key, op);
  if (!fields.has_value() || Refuse(UpdateRow(op, charge, &*fields), key) ||
      Refuse(inserts_.SetReferences(op.references, key, &*fields), key)) {
    return OpResult();
  }
  std::string value = fields->ToJson();
  UpdateResult result{.value = op.returns_row ? value : ""};
  reply_bytes_ += result.value.size();
  Rewrite(*row, std::move(value));
  return OpResult(std::move(result));
}

Result<OpResult> RowApplier::Plan(const QueryOp& op) {
  if (!op.revision.IsNone()) {
    Refuse(RowRefusal{KvError::kBadTableRequest, "a write cannot query an earlier revision"},
           op.table);
    return OpResult();
  }
  KEEL_ASSIGN_OR_RETURN(const std::unique_ptr<QueryReader> reader, BeginQuery(op));
  while (!reader->done() && !plan_.IsOverBudget())
    KEEL_RETURN_IF_ERROR(StepQuery(op, reader.get()));
  return OpResult(op.is_check ? QueryResult() : reader->TakeResult());
}

Result<std::unique_ptr<QueryReader>> RowApplier::BeginQuery(const QueryOp& op) {
  // A single key may be a pending one.
  if (!op.range().IsSingle() && !plan_.keys().ChangesAnyOf(op.range()))
    return std::make_unique<QueryReader>(plan_.keys(), op, OwnWrites{&inserts_});
  if (!op.table.empty()) PlanProvisionalEntries();
  const auto changes = [this](std::string_view key) { return plan_.keys().Changes(key); };
  OwnWrites own{&inserts_, changes, &own_entries_};
  if (op.count_only && (!op.equal.empty() || !op.order_by.empty() || !op.references.empty())) {
    KEEL_RETURN_IF_ERROR(FindStoredEntries());
    if (deleted_ranges_.Overlaps(op.range())) own.entries = nullptr;
  }
  return std::make_unique<QueryReader>(plan_.keys(), op, std::move(own));
}

Status RowApplier::StepQuery(const QueryOp& op, QueryReader* reader) {
  KEEL_ASSIGN_OR_RETURN(const size_t bytes, reader->Step());
  plan_.Charge(kKeyCostBytes + bytes + (bytes > 0 ? kLookupCostBytes : 0));
  if (!reader->done()) return {};
  reply_bytes_ += reader->result_bytes();
  if (reader->refusal().has_value()) plan_.Refuse(*reader->refusal());
  has_conflict_ = op.is_check && !plan_.HasFailed() && reader->result().digest != op.digest;
  return {};
}

// ---- tasks ----

Result<std::optional<ClaimResult>> RowApplier::Claim(const Table& queue, const ClaimOp& op,
                                                     const std::string& key) {
  KEEL_ASSIGN_OR_RETURN(const std::optional<KeyValue> row, Read(key));
  std::optional<JsonFields> task = row.has_value() ? ParseRow(queue, ViewOf(*row)) : std::nullopt;
  if (!task.has_value()) return std::optional<ClaimResult>();
  std::optional<ClaimResult> claimed = ClaimTask(
      queue,
      {.claim = plan_.keys().revision(), .now_ms = parts_.now_ms, .duration_ms = op.duration_ms},
      &*task);
  Rewrite(*row, task->ToJson());
  if (!claimed.has_value()) return claimed;
  claimed->number = NumberOfId(queue.IdIn(key));
  claimed->queue = queue.name;
  return claimed;
}

Result<OpResult> RowApplier::Plan(const ClaimOp& op) {
  const Table* const queue = FindTable(op.queue, /*is_queue=*/true);
  const TableIndex* const due = queue == nullptr ? nullptr : queue->FindIndex(kDueField);
  if (due == nullptr) {
    Refuse(RowRefusal{KvError::kNoIndex, kQueueIndexAdvice}, op.queue);
    return OpResult();
  }
  ClaimResult result;
  const auto entries = plan_.keys().Walk(PrefixRange(EntriesPrefix(due->id)),
                                         plan_.keys().revision(), Direction::kForward, true);
  size_t buried_bytes = 0;
  for (int tried = 0; result.number == 0 && !plan_.HasFailed() && entries->Next();) {
    plan_.Charge(PassCostBytes(entries->key()));
    const std::string key = RowKey(op.queue, due->RowIdIn(entries->key()));
    if (plan_.keys().Changes(key)) {
      plan_.Charge(kLookupCostBytes);
      continue;
    }
    if (due->TimeIn(entries->key()) > parts_.now_ms || tried++ == kBuriedTasksMax ||
        buried_bytes >= kBuriedBytesMax)
      break;
    KEEL_ASSIGN_OR_RETURN(std::optional<ClaimResult> claimed, Claim(*queue, op, key));
    if (claimed.has_value()) result = *std::move(claimed);
    if (const PutOp* const task = plan_.keys().FindPut(key)) buried_bytes += task->value.size();
  }
  KEEL_RETURN_IF_ERROR(entries->status());
  return OpResult(std::move(result));
}

Result<OpResult> RowApplier::Plan(const SettleOp& op) {
  const Table* const queue = FindTable(op.queue, /*is_queue=*/true);
  if (queue == nullptr) return OpResult();
  const std::string key = RowKey(op.queue, IdOfNumber(op.number));
  // A worker loop finishes the task also if its function has finished or failed it.
  const bool was_ended =
      op.action != SettleAction::kExtend && !ended_.emplace(key, op.claim).second;
  if (op.action == SettleAction::kFinish && was_ended) return OpResult(SettleResult());
  inserts_.AddTask(key);
  KEEL_ASSIGN_OR_RETURN(const std::optional<KeyValue> row, Read(key));
  if (!row.has_value()) {
    Refuse(
        RowRefusal{op.action == SettleAction::kRetry ? KvError::kRowNotFound : KvError::kClaimLost},
        key);
  }
  std::optional<JsonFields> task =
      plan_.HasFailed() ? std::nullopt : ParseRow(*queue, ViewOf(*row));
  // At the revision of a preview, the claim may lack its latest extensions.
  const uint64_t now_ms = parts_.pending == nullptr ? 0 : parts_.now_ms;
  if (!task.has_value() || Refuse(SettleTask(*queue, op, now_ms, &*task), key)) return OpResult();
  if (op.action == SettleAction::kFinish) {
    plan_.Delete({.begin = key});
  } else {
    Rewrite(*row, task->ToJson());
  }
  return OpResult(SettleResult{.is_dead = task->Get(kDeadField) != "null"});
}

// ---- index entries ----

void RowApplier::PlanProvisionalEntries() {
  TxnKeys& keys = plan_.keys();
  while (provisional_changes_ < plan_.changes().size() && !plan_.IsOverBudget()) {
    const auto* const put = std::get_if<const PutOp*>(&plan_.changes()[provisional_changes_++]);
    const Table* const table = put == nullptr ? nullptr : parts_.tables->FindIndexedOf((*put)->key);
    if (table == nullptr || keys.FindPut((*put)->key) != *put) continue;
    plan_.Charge(kParseCostBytes * (*put)->value.size());
    std::vector<std::string>& entries = provisional_[(*put)->key];
    for (const std::string& entry : entries) keys.ForgetPut(entry);
    entries = table->EntriesOf({.key = (*put)->key, .value = (*put)->value});
    for (const std::string& entry : entries) {
      plan_.Charge(kKeyCostBytes + entry.size());
      keys.PlanPut(plan_.Keep({.key = entry}));
      own_entries_.insert(entry);
    }
  }
}

Status RowApplier::FindStoredEntries() {
  while (searched_changes_ < plan_.changes().size() && !plan_.IsOverBudget()) {
    const WritePlan::Change& change = plan_.changes()[searched_changes_++];
    if (const auto* const put = std::get_if<const PutOp*>(&change)) {
      KEEL_RETURN_IF_ERROR(FindStoredEntriesOf((*put)->key));
      continue;
    }
    for (const KeyRange& part : std::get<std::vector<KeyRange>>(change)) {
      if (part.IsSingle()) {
        KEEL_RETURN_IF_ERROR(FindStoredEntriesOf(part.begin));
      } else {
        deleted_ranges_.Add(part);
      }
    }
  }
  return {};
}

Status RowApplier::FindStoredEntriesOf(const std::string& key) {
  const Table* const table = parts_.tables->FindIndexedOf(key);
  if (table == nullptr || !searched_rows_.insert(key).second) return {};
  KEEL_ASSIGN_OR_RETURN(const std::optional<KeyMetadata> head, plan_.keys().FindStored(key));
  if (head.has_value()) plan_.Charge(kKeyCostBytes + kParseCostBytes * head->value_bytes);
  if (!head.has_value() || plan_.IsOverBudget()) return {};
  KEEL_ASSIGN_OR_RETURN(const std::string value, plan_.keys().ValueAt(key, head->mod));
  for (std::string& entry : table->EntriesOf({.key = key, .value = value}))
    own_entries_.insert(std::move(entry));
  return {};
}

Status RowApplier::PlanEntriesOf(const Table& table, const PutOp& put) {
  const std::optional<JsonFields> fields = ParseRow(table, {.key = put.key, .value = put.value});
  if (!fields.has_value() || table.indexes.empty()) return {};
  std::vector<std::string> old_entries;
  KEEL_ASSIGN_OR_RETURN(const auto head, parts_.pending->FindHead(put.key));
  if (head.has_value()) plan_.Charge(kParseCostBytes * head->value_bytes);
  if (head.has_value() && !plan_.IsOverBudget()) {
    const auto [old, is_unread] = old_values_.try_emplace(put.key);
    if (is_unread) {
      KEEL_ASSIGN_OR_RETURN(old->second, parts_.pending->ValueAt(put.key, head->mod));
    }
    old_entries = table.EntriesOf({.key = put.key, .value = old->second});
  }
  for (const TableIndex& index : table.indexes) {
    const bool is_skipped = KEEL_MUTANT(kNewIndexMissesWrites) ? index.state != IndexState::kReady
                                                               : index.state == IndexState::kFailed;
    if (is_skipped) continue;
    auto entry = index.EntryOf(*fields, table.IdIn(put.key));
    if (!entry.ok())
      Refuse(RowRefusal{KvError::kBadRow, std::string(entry.status().message())}, put.key);
    if (!entry.ok() || !entry->has_value() || std::erase(old_entries, (*entry)->key) > 0) continue;
    plan_.Charge(kKeyCostBytes + (*entry)->key.size());
    added_.emplace(std::move((*entry)->key), NewEntry{(*entry)->unique_bytes, &table, &index});
  }
  if (!KEEL_MUTANT(kOldEntryStays)) removed_.insert(old_entries.begin(), old_entries.end());
  return {};
}

Status RowApplier::CheckUnique(const std::string& key, const NewEntry& entry) {
  const KeyRange same = PrefixRange(std::string_view(key).substr(0, entry.unique_bytes));
  const auto row_of = [&entry](std::string_view entry_key) {
    return RowKey(entry.table->name, entry.index->RowIdIn(entry_key));
  };
  bool is_taken =
      added_.lower_bound(same.begin)->first != key && !KEEL_MUTANT(kUniqueIgnoresOwnRows);
  const auto stored = plan_.keys().Walk(same, plan_.keys().revision(), Direction::kForward, true);
  while (!is_taken && stored->Next())
    is_taken = !removed_.contains(stored->key()) && !plan_.keys().IsDeleted(row_of(stored->key()));
  // The caller may not be allowed to read the other row, so it is not named.
  if (is_taken) {
    Outcome refusal = RefuseForKey(KvError::kNotUnique, row_of(key), entry.index->NameFields());
    std::get<RefusedKey>(refusal.answer).index = Join(entry.index->shape.fields, ",");
    plan_.Refuse(std::move(refusal));
  }
  return stored->status();
}

Status RowApplier::PlanEntries() {
  if (parts_.tables->empty()) return {};
  for (const auto& [row, entries] : provisional_) {
    for (const std::string& entry : entries) plan_.keys().ForgetPut(entry);
  }
  for (const WritePlan::Change& change : plan_.changes()) {
    const auto* const put = std::get_if<const PutOp*>(&change);
    const Table* const table = put == nullptr ? nullptr : parts_.tables->FindOf((*put)->key);
    if (table != nullptr && !plan_.HasFailed()) KEEL_RETURN_IF_ERROR(PlanEntriesOf(*table, **put));
  }
  for (const auto& [key, entry] : added_) {
    if (entry.unique_bytes != 0 && !plan_.HasFailed())
      KEEL_RETURN_IF_ERROR(CheckUnique(key, entry));
  }
  return {};
}

Status RowApplier::WriteEntries() {
  for (const std::string& key : removed_)
    KEEL_RETURN_IF_ERROR(parts_.pending->Delete(key).status());
  for (const auto& [key, entry] : added_) KEEL_RETURN_IF_ERROR(parts_.pending->Put({.key = key}));
  return {};
}

}  // namespace keel::kv
