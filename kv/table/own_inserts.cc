#include "kv/table/own_inserts.h"

#include "kv/table/table.h"

namespace keel::kv {

void OwnInserts::Add(const InsertOp& op, const std::string& key, uint64_t number) {
  const std::string id =
      op.is_task ? "task" + std::to_string(tasks_.size()) : std::to_string(numbers_.size());
  const std::string pending = RowKey(op.table, '\0' + id);
  keys_.emplace(pending, key);
  if (number != 0) pending_keys_.emplace(key, pending);
  op.is_task ? AddTask(key) : numbers_.push_back(number);
}

MaybeRefusal OwnInserts::SetReferences(std::span<const Reference> references,
                                       const std::string& key, JsonFields* row) {
  for (const Reference& reference : references) {
    if (reference.insert >= numbers_.size() || numbers_[reference.insert] == 0) {
      return RowRefusal{KvError::kBadTableRequest,
                        "the " + NameField(reference.field) +
                            " must refer to an earlier insert of the transaction, without an id"};
    }
    row->Set(reference.field, std::to_string(numbers_[reference.insert]));
    if (!key.empty()) references_[key][reference.field] = reference.insert;
  }
  return std::nullopt;
}

void OwnInserts::ForgetReferences(const std::string& key, const UpdateOp& op) {
  const auto found = references_.find(key);
  if (found == references_.end()) return;
  const JsonFields set = JsonFields::Parse(op.set).value_or(JsonFields());
  const JsonFields base = JsonFields::Parse(op.base).value_or(JsonFields());
  std::erase_if(found->second,
                [&](const auto& one) { return set.Get(one.first) != base.Get(one.first); });
  for (const FieldAdd& add : op.add) found->second.erase(add.field);
}

std::string OwnInserts::Resolve(const std::string& key) const {
  const auto found = keys_.find(key);
  return found == keys_.end() ? key : found->second;
}

std::vector<Reference> OwnInserts::HideNumbers(KeyValue* row) const {
  std::vector<Reference> hidden;
  const auto references = references_.find(row->key);
  if (const auto found = pending_keys_.find(row->key); found != pending_keys_.end())
    row->key = found->second;
  if (references == references_.end()) return hidden;
  Result<JsonFields> fields = JsonFields::Parse(row->value);
  for (const auto& [field, insert] : references->second) {
    // A later step may have removed the field.
    if (!fields.ok() || fields->Get(field) != std::to_string(numbers_[insert])) continue;
    fields->Set(field, "0");
    hidden.push_back({field, insert});
  }
  if (!hidden.empty()) row->value = fields->ToJson();
  return hidden;
}

MaybeRefusal OwnInserts::CheckShown(const QueryOp& query, const QueryResult& result) const {
  const auto refuse = [](const char* why) { return RowRefusal{KvError::kBadTableRequest, why}; };
  if (query.is_row && HasPendingId(Resolve(query.keys.begin))) return refuse(kPendingIdAdvice);
  bool shows_pending = !result.pending_fields.empty();
  for (const KeyValue& row : result.rows) {
    if (tasks_.contains(Resolve(row.key)))
      return refuse("a task that this transaction has written can be read only after the commit");
    shows_pending = shows_pending || keys_.contains(row.key);
  }
  if (!shows_pending || query.is_row || !query.table.empty()) return std::nullopt;
  return refuse(
      "a row needs the number of an insert of this transaction: read it through its table");
}

}  // namespace keel::kv
