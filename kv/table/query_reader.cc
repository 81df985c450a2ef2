#include "kv/table/query_reader.h"

#include <algorithm>
#include <span>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/mutant.h"

namespace keel::kv {

namespace {

bool FitsQuery(const TableIndex& index, const JsonFields& equal, const std::string& order_by) {
  const std::span<const std::string> fields = index.shape.fields;
  const size_t count = equal.all().size();
  const auto is_given = [&](const std::string& field) { return equal.all().contains(field); };
  return count + (order_by.empty() ? 0 : 1) <= fields.size() &&
         std::ranges::all_of(fields.first(count), is_given) &&
         (order_by.empty() || fields[count] == order_by);
}

std::string NameWantedIndex(const JsonFields& equal, const std::string& order_by) {
  std::string fields;
  for (const auto& [name, field] : equal.all()) fields += "," + name;
  if (!order_by.empty()) fields += "," + order_by;
  return "\"" + ToPrintable(fields.substr(1), 256) + "\"";
}

RowRefusal RefuseQueryValue(std::string_view field) {
  return {KvError::kBadTableRequest,
          "the " + NameField(field) + " needs a string, a 64-bit integer or a boolean"};
}

void NarrowRange(const KeyRange& other, KeyRange* keys) {
  keys->begin = std::max(keys->begin, other.begin);
  keys->end = std::min(keys->end, other.end);
}

}  // namespace

MaybeRefusal QueryReader::FindEntries(const JsonFields& equal, KeyRange* keys) {
  const auto rank = [](const TableIndex& one) {
    return std::pair(one.state, one.shape.fields.size());
  };
  for (const TableIndex& index : table_.indexes) {
    if (FitsQuery(index, equal, query_.order_by) &&
        (index_ == nullptr || rank(index) < rank(*index_))) {
      index_ = &index;
    }
  }
  if (index_ == nullptr)
    return RowRefusal{KvError::kNoIndex, "add one on " + NameWantedIndex(equal, query_.order_by)};
  if (index_->state != IndexState::kReady) {
    return RowRefusal{KvError::kNoIndex,
                      "its index is still being built, or has failed: see keelctl table list"};
  }
  std::string prefix = EntriesPrefix(index_->id);
  for (size_t i = 0; i < equal.all().size(); ++i) {
    const std::string& field = index_->shape.fields[i];
    // The index lacks the rows without its first field.
    if ((i == 0 && equal.Get(field) == "null") || !AppendSortable(equal.Get(field), &prefix))
      return RefuseQueryValue(field);
  }
  *keys = PrefixRange(prefix);
  for (const QueryBound& bound : query_.bounds) {
    std::string key = prefix;
    const std::string_view value = ParseJsonValue(bound.value).value_or("null");
    if (value == "null" || !AppendSortable(value, &key)) return RefuseQueryValue(query_.order_by);
    KeyRange within = PrefixRange(key.substr(0, prefix.size() + 1));  // the values of its type
    (bound.is_upper ? within.end : within.begin) =
        bound.is_upper == bound.is_included ? PrefixRange(key).end : key;
    NarrowRange(within, keys);
  }
  return std::nullopt;
}

MaybeRefusal QueryReader::FindKeys(KeyRange* keys) {
  const auto equal =
      JsonFields::Parse(query_.equal.empty() ? "{}" : std::string_view(query_.equal));
  if (!equal.ok()) {
    return RowRefusal{KvError::kBadTableRequest,
                      std::string(equal.status().WithContext("equal").message())};
  }
  if (query_.order_by.empty() && !query_.bounds.empty())
    return RowRefusal{KvError::kBadTableRequest, "a bound needs the field to order by"};
  if (equal->all().empty() && query_.order_by.empty()) {
    *keys = RowsOf(table_.name);
  } else if (MaybeRefusal refusal = FindEntries(*equal, keys)) {
    return refusal;
  }
  if (query_.cursor.empty()) return std::nullopt;
  if (!keys->Contains(query_.cursor))
    return RowRefusal{KvError::kBadTableRequest, "the cursor belongs to another query or index"};
  (query_.reverse ? keys->end : keys->begin) =
      query_.reverse ? query_.cursor : query_.cursor + '\0';
  return std::nullopt;
}

Status QueryReader::Begin() {
  if (const KvError refused = source_.CheckRevision(at_); refused != KvError::kNone) {
    refusal_ = Outcome{.error = refused};
    return {};
  }
  KEEL_ASSIGN_OR_RETURN(std::optional<Table> table, ReadTable(source_, query_.table, at_));
  if (table.has_value()) table_ = *std::move(table);
  KeyRange keys;
  if (const auto refusal =
          table.has_value() ? FindKeys(&keys) : RowRefusal{KvError::kNoSuchTable}) {
    refusal_ = RefuseForKey(refusal->error, query_.table, refusal->details);
  } else if (keys.begin < keys.end) {
    cursor_ =
        source_.Walk(keys, at_, query_.reverse ? Direction::kBackward : Direction::kForward, true);
    cursor_->AllowPauses();
  }
  return {};
}

Result<size_t> QueryReader::Step() {
  if (cursor_ == nullptr) KEEL_RETURN_IF_ERROR(Begin());
  done_ = cursor_ == nullptr || !cursor_->Next();
  if (cursor_ != nullptr) KEEL_RETURN_IF_ERROR(cursor_->status());
  if (done_ || cursor_->is_paused()) return size_t{0};
  if (count_ == query_.limit && count_ != 0) {
    done_ = true;
    result_.cursor = std::move(last_key_);
    ++result_.digest;
    return size_t{0};
  }
  const bool with_value = wanted_ == Wanted::kRows;
  std::optional<KeyValue> row;
  if (index_ == nullptr) {
    KEEL_ASSIGN_OR_RETURN(row, cursor_->ToKeyValue(with_value));
  } else {
    const std::string key = RowKey(table_.name, index_->RowIdIn(cursor_->key()));
    KEEL_ASSIGN_OR_RETURN(row, source_.Get(key, at_, with_value));
  }
  if (!row.has_value()) return size_t{0};  // only an index that etcd has held can be wrong
  if (++count_ == query_.limit) last_key_ = cursor_->key();
  const uint64_t version = KEEL_MUTANT(kDigestIgnoresChanges) ? 0 : row->mod.value();
  result_.digest = Checksum(row->key, result_.digest + version);
  const size_t bytes = row->key.size() + row->value.size();
  if (with_value) result_.rows.push_back(*std::move(row));
  return bytes;
}

}  // namespace keel::kv
