#include "kv/table/table.h"

#include <algorithm>
#include <charconv>
#include <set>
#include <utility>

#include "base/bytes.h"
#include "base/numbers.h"
#include "base/table_prefixes.h"
#include "kv/command/table_codec.h"
#include "kv/index/layout.h"
#include "kv/table/sortable_time.h"

namespace keel::kv {

// These are outside the anonymous namespace, because the codec finds them by their arguments.
static void Visit(auto& a, Is<TableIndex> auto& v) {
  Visit(a, v.shape);
  a.Limited(v.state, IndexState::kFailed);
  VisitAll(a, v.id, v.built_until, v.rows_done, v.failure, v.is_sparse);
}

static void Visit(auto& a, Is<Table> auto& v) {
  a.Many(v.indexes);
  a.Many(v.dropped);
  VisitAll(a, v.is_queue, v.attempts_max, v.backoff_ms);
}

namespace {

constexpr char kDefinitionFormat = 2;
constexpr size_t kTableNameBytesMax = 128;
constexpr size_t kIndexesMax = 8;
constexpr size_t kDroppedIndexesMax = 64;
constexpr size_t kIndexFieldsMax = 3;
constexpr size_t kFieldNameBytesMax = 128;
constexpr size_t kIndexedStringBytesMax = 512;
// With its prefix, an entry then has less than 1 KiB, because long keys cost memory.
constexpr size_t kEntryBytesMax = 960;
constexpr uint64_t kQueueSettingMax = 3'600'000;

// The first byte of a value in an entry.
constexpr char kNullTag = '-';
constexpr char kBoolTag = 'b';
constexpr char kIntegerTag = 'i';
constexpr char kStringTag = 's';

Status CheckTableName(const std::string& name) {
  const auto is_allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           std::string_view("-_./").find(c) != std::string_view::npos;
  };
  if (name.empty() || name.size() > kTableNameBytesMax || name.ends_with('/') ||
      !std::ranges::all_of(name, is_allowed)) {
    return InvalidArgument("a name has 1 to 128 letters, digits and -_./, and no slash at its end");
  }
  return (name + '/').starts_with("__keel/") ? InvalidArgument("Keel itself uses __keel/")
                                             : Status();
}

Status CheckIndexShape(const IndexShape& shape) {
  const std::set<std::string_view> fields(shape.fields.begin(), shape.fields.end());
  const auto is_valid = [](const std::string& field) {
    return !field.empty() && field.size() <= kFieldNameBytesMax &&
           field.find('.') == std::string::npos;
  };
  if (!fields.empty() && fields.size() == shape.fields.size() && fields.size() <= kIndexFieldsMax &&
      std::ranges::all_of(shape.fields, is_valid)) {
    return {};
  }
  return InvalidArgument(
      "an index has one to three different top-level fields, whose names have 1 to 128 bytes and "
      "no dot");
}

Status CheckDefinition(const Table& table) {
  KEEL_RETURN_IF_ERROR(CheckTableName(table.name));
  if (table.indexes.size() > kIndexesMax)
    return InvalidArgument("a table has at most 8 indexes: drop one first");
  for (const TableIndex& index : table.indexes) KEEL_RETURN_IF_ERROR(CheckIndexShape(index.shape));
  if (table.attempts_max <= kQueueSettingMax && table.backoff_ms <= kQueueSettingMax) return {};
  return InvalidArgument("the attempts and the backoff in ms can be at most 3,600,000");
}

// Each field has a limit of its own, so that a claim or a failure never makes a task too large.
bool FitsTask(const std::string& field, std::string_view value) {
  constexpr size_t kEscapeBytesMax = 6;
  if (field == kBodyField) return value.size() <= kRowBytesMax;
  if (field == kErrorField) return value.size() <= kEscapeBytesMax * kTaskErrorBytesMax + 2;
  return (field == kDueField || field == kDeadField || field == kAttemptsField ||
          field == kClaimField) &&
         JsonInteger(value).value_or(-1) >= 0;
}

Status CheckTask(const JsonFields& task, std::string_view id) {
  const auto& all = task.all();
  for (const auto& [name, field] : all) {
    if (!FitsTask(name, field.value))
      return InvalidArgument("the " + NameField(name) + " is too large or wrong for a task");
  }
  if (NumberOfId(id) != 0 && all.contains(kBodyField) &&
      all.contains(kDueField) != all.contains(kDeadField)) {
    return {};
  }
  return InvalidArgument(
      "a task has a padded number as its id, a body, and either due_ms or dead_ms: use enqueue");
}

}  // namespace

std::string CounterKey(std::string_view table) {
  return std::string(kCountersPrefix).append(table);
}

std::string EntriesPrefix(std::string_view index_id) {
  return std::string(kTablesPrefix).append("index/").append(index_id).append("/");
}

uint64_t NumberOfId(std::string_view id) {
  const uint64_t number = id.size() == 20 ? ParseNumber<uint64_t>(id).value_or(0) : 0;
  return number <= INT64_MAX ? number : 0;
}

std::string NameField(std::string_view field) {
  return "field \"" + ToPrintable(field, kFieldNameBytesMax) + "\"";
}

bool AppendSortable(std::string_view value, std::string* out) {
  if (value == "null") {
    *out += kNullTag;
  } else if (value == "false" || value == "true") {
    out->append({kBoolTag, value == "true" ? '1' : '0'});
  } else if (const std::optional<int64_t> number = JsonInteger(value)) {
    std::string bytes;
    AppendBigEndian64(&bytes, static_cast<uint64_t>(*number) ^ (uint64_t{1} << 63));
    out->append(1, kIntegerTag).append(Hex(bytes));
  } else if (std::optional<std::string> text = JsonString(value)) {
    if (std::optional<std::string> time = ToSortableTime(*text)) text = std::move(time);
    *out += kStringTag;
    for (const char c : *text) {
      const bool is_escaped = c == '\0' || c == '\1';
      if (is_escaped) *out += '\1';
      *out += is_escaped ? static_cast<char>(c + 1) : c;
    }
    *out += '\0';
  } else {
    return false;
  }
  return true;
}

// ---- an index ----

Result<std::optional<IndexEntry>> TableIndex::EntryOf(const JsonFields& row,
                                                      std::string_view row_id) const {
  // Each entry repeats the id, and long keys take much memory.
  if (row_id.size() > kIndexedStringBytesMax)
    return InvalidArgument("the table has an index, so the id of a row has at most 512 bytes");
  IndexEntry entry{.key = EntriesPrefix(id)};
  bool has_all = true;
  for (const std::string& field : shape.fields) {
    const std::string_view value = row.Get(field);
    const bool is_too_long = value.size() > kIndexedStringBytesMax &&
                             JsonString(value).value_or("").size() > kIndexedStringBytesMax;
    if (is_too_long || !AppendSortable(value, &entry.key)) {
      return InvalidArgument(NameField(field) +
                             " is indexed, so it must be a string of at most 512 bytes, a 64-bit "
                             "integer or a boolean");
    }
    has_all = has_all && value != "null";
  }
  if (is_sparse && row.Get(shape.fields.front()) == "null") return std::optional<IndexEntry>();
  if (shape.is_unique && has_all) entry.unique_bytes = entry.key.size();
  entry.key += row_id;
  if (entry.key.size() > EntriesPrefix(id).size() + kEntryBytesMax) {
    return InvalidArgument("the index on " + NameFields() +
                           " holds at most 960 bytes of a row, including its id: shorten them");
  }
  return std::optional(std::move(entry));
}

std::string_view TableIndex::RowIdIn(std::string_view key) const {
  size_t at = EntriesPrefix(id).size();
  for (size_t i = 0; i < shape.fields.size() && at < key.size(); ++i) {
    if (key[at] == kStringTag) {
      at = std::min(key.find('\0', at), key.size()) + 1;
    } else {
      at += key[at] == kIntegerTag ? 17 : key[at] == kBoolTag ? 2 : 1;
    }
  }
  return key.substr(std::min(at, key.size()));
}

uint64_t TableIndex::TimeIn(std::string_view key) const {
  const std::string_view digits =
      key.substr(std::min(EntriesPrefix(id).size() + 1, key.size()), 16);
  uint64_t sortable = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), sortable, 16);
  return sortable ^ (uint64_t{1} << 63);
}

std::string TableIndex::NameFields() const {
  std::string text;
  for (const std::string& field : shape.fields)
    text += (text.empty() ? "" : " with ") + NameField(field);
  return text;
}

// ---- a table ----

bool HasPendingId(std::string_view key) {
  const std::string_view id = key.substr(key.rfind('/') + 1);
  return id.starts_with('\0') && ParseNumber<uint32_t>(id.substr(1)).has_value();
}

Result<JsonFields> Table::ParseRow(const KeyValueView& row) const {
  constexpr size_t kTaskRoomBytes = 8'192;
  if (row.value.size() > kRowBytesMax + (is_queue ? kTaskRoomBytes : 0))
    return InvalidArgument("a row has at most 1 MiB");
  if (IdIn(row.key).empty()) return InvalidArgument("a row needs an id after the table's name");
  if (HasPendingId(row.key)) return InvalidArgument(kPendingIdAdvice);
  KEEL_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(row.value));
  if (is_queue) KEEL_RETURN_IF_ERROR(CheckTask(fields, IdIn(row.key)));
  return fields;
}

std::vector<std::string> Table::EntriesOf(const KeyValueView& row) const {
  std::vector<std::string> keys;
  const Result<JsonFields> fields = ParseRow(row);
  for (const TableIndex& index : indexes) {
    if (!fields.ok() || index.state == IndexState::kFailed) continue;
    auto entry = index.EntryOf(*fields, IdIn(row.key));
    if (entry.ok() && entry->has_value()) keys.push_back(std::move((*entry)->key));
  }
  return keys;
}

const TableIndex* Table::FindIndex(std::string_view field) const {
  const auto found = std::ranges::find_if(indexes, [field](const TableIndex& index) {
    return index.state == IndexState::kReady && index.shape.fields.size() == 1 &&
           index.shape.fields.front() == field;
  });
  return found == indexes.end() ? nullptr : &*found;
}

Status Table::Extend(const TableOp& op, Revision revision) {
  if (op.is_queue != is_queue)
    return InvalidArgument(is_queue ? "this is a queue" : "this is a table, and no queue");
  if (is_queue && !op.indexes.empty()) return InvalidArgument("a queue takes no further indexes");
  if (op.attempts_max != 0) attempts_max = op.attempts_max;
  if (op.backoff_ms != 0) backoff_ms = op.backoff_ms;
  const std::vector<IndexShape> of_queue{{.fields = {kDueField}}, {.fields = {kDeadField}}};
  for (const IndexShape& shape : is_queue ? of_queue : op.indexes) {
    if (op.revives) std::erase(dropped, shape);
    if (std::ranges::count(dropped, shape) > 0) continue;
    const auto position = static_cast<size_t>(
        std::ranges::find(indexes, shape, &TableIndex::shape) - indexes.begin());
    const bool is_new = position == indexes.size();
    if (is_new) indexes.push_back({shape});
    const bool revives = (op.revives || is_queue) && indexes[position].state == IndexState::kFailed;
    if (is_new || revives) RestartIndex(position, revision);
    if (indexes.size() > kIndexesMax) break;
  }
  return CheckDefinition(*this);
}

void Table::RemoveIndex(const IndexShape& shape) {
  if (dropped.size() >= kDroppedIndexesMax) dropped.erase(dropped.begin());
  dropped.push_back(shape);
  std::erase_if(indexes, [&](const TableIndex& index) { return index.shape == shape; });
}

void Table::RestartIndex(size_t position, Revision revision) {
  indexes[position] = {.shape = indexes[position].shape,
                       .id = HexNumber(revision.value()) + "." + std::to_string(position),
                       .is_sparse = is_queue};
}

std::string Table::Encode() const {
  std::string bytes(1, kDefinitionFormat);
  Encoder encoder(&bytes);
  Visit(encoder, *this);
  return bytes;
}

std::optional<Table> Table::Decode(const KeyValueView& definition) {
  if (!definition.value.starts_with(kDefinitionFormat)) return std::nullopt;
  Table table{.name = std::string(definition.key.substr(kDefinedPrefix.size()))};
  Decoder decoder(definition.value.substr(1));
  Visit(decoder, table);
  if (!decoder.Finished() || !CheckDefinition(table).ok()) return std::nullopt;
  return table;
}

Result<std::optional<Table>> ReadTable(const KeySource& source, std::string_view name,
                                       Revision at) {
  KEEL_ASSIGN_OR_RETURN(const auto stored, source.Get(DefinitionKey(name), at));
  return stored.has_value() ? Table::Decode(ViewOf(*stored)) : std::nullopt;
}

Result<std::vector<Table>> ReadTables(KeyCursor* definitions) {
  std::vector<Table> tables;
  while (definitions->Next()) {
    KEEL_ASSIGN_OR_RETURN(const std::string_view value, definitions->value());
    if (auto table = Table::Decode({.key = definitions->key(), .value = value}))
      tables.push_back(*std::move(table));
  }
  KEEL_RETURN_IF_ERROR(definitions->status());
  return tables;
}

}  // namespace keel::kv
