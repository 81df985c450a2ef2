#include "kv/store/table_applier.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/bytes.h"
#include "kv/table/row_counter.h"

namespace keel::kv {

namespace {

constexpr size_t kTablesMax = 1'000;
constexpr size_t kTablesOfUsersMax = 900;  // so that no user can take them all from root
// A step handles up to 256 rows, and fewer if they are large.
constexpr size_t kTableStepBytesPerRow = kTableStepBytes / 256;
constexpr size_t kDeletedEntriesPerStep = 1'024;

void RememberTable(Table table, Tables* tables) {
  tables->building.erase(table.name);
  if (std::ranges::count(table.indexes, IndexState::kBuilding, &TableIndex::state) > 0)
    tables->building.insert(table.name);
  std::string prefix = table.name + '/';
  tables->by_prefix.insert_or_assign(std::move(prefix), std::move(table));
}

std::string QuoteRow(std::string_view key) { return "\"" + ToPrintable(key, 256) + "\""; }

}  // namespace

Result<Tables> LoadTables(const KeyMap& keys) {
  Tables tables;
  KEEL_ASSIGN_OR_RETURN(std::vector<Table> all,
                        ReadTables(keys.Walk(PrefixRange(kDefinedPrefix)).get()));
  for (Table& table : all) RememberTable(std::move(table), &tables);
  const std::unique_ptr<KeyCursor> dropped = keys.Walk(PrefixRange(kDroppedPrefix));
  while (dropped->Next()) tables.dropped.emplace(dropped->key().substr(kDroppedPrefix.size()));
  KEEL_RETURN_IF_ERROR(dropped->status());
  return tables;
}

Result<Outcome> TableApplier::Apply(const TableOp& op) {
  if (op.action == TableAction::kCreate) return Create(op);
  if (op.action == TableAction::kDrop) return Drop(op);
  // All work takes turns, so that a small table does not wait for a huge one.
  const Tables& tables = *parts_.tables;
  const size_t builds = parts_.no_space ? 0 : tables.building.size();
  const size_t turns = builds + (tables.dropped.empty() ? 0 : 1);
  if (turns == 0) return Outcome();
  const auto turn = static_cast<ptrdiff_t>(parts_.state->revision.value() % turns);
  KEEL_RETURN_IF_ERROR(std::cmp_equal(turn, builds)
                           ? DeleteEntries()
                           : Build(*tables.Find(*std::next(tables.building.begin(), turn))));
  return Outcome();
}

// ---- definitions ----

bool TableApplier::OverlapsOther(const std::string& name) const {
  const Tables& tables = *parts_.tables;
  const auto next = tables.by_prefix.lower_bound(name + '/');
  return tables.FindOf(name + '/') != nullptr ||
         (next != tables.by_prefix.end() && next->first.starts_with(name + '/'));
}

Result<Outcome> TableApplier::Create(const TableOp& op) {
  const Table* const old = parts_.tables->Find(op.name);
  Table table = old != nullptr ? *old : Table{.name = op.name, .is_queue = op.is_queue};
  if (const Status bad = table.Extend(op, keys_.revision()); !bad.ok())
    return RefuseForKey(KvError::kBadTableRequest, op.name, bad.message());
  if (old == nullptr && OverlapsOther(op.name))
    return RefuseForKey(KvError::kBadTableRequest, op.name, "no table can lie within another one");
  if (old == nullptr &&
      parts_.tables->by_prefix.size() >= (parts_.is_root ? kTablesMax : kTablesOfUsersMax)) {
    return RefuseForKey(
        KvError::kBadTableRequest, op.name,
        "a cluster has at most 1,000 tables, and only root can create the last 100");
  }
  if (old != nullptr && *old == table) return Outcome();
  if (parts_.no_space) return Outcome{.error = KvError::kNoSpace};
  if (old == nullptr) {  // its rows may be older than the table
    KEEL_ASSIGN_OR_RETURN(const uint64_t highest,
                          FindLastNumber(keys_, table, 0, kFollowedNumberMax));
    KEEL_ASSIGN_OR_RETURN(const auto counter, keys_.Get(CounterKey(op.name), keys_.revision()));
    if (const std::optional<PutOp> put = RaiseCounter(table, counter, highest))
      KEEL_RETURN_IF_ERROR(parts_.pending->Put(*put));
  }
  KEEL_RETURN_IF_ERROR(Build(std::move(table)));
  return Outcome();
}

Result<Outcome> TableApplier::Drop(const TableOp& op) {
  const Table* const old = parts_.tables->Find(op.name);
  if (old == nullptr) return RefuseForKey(KvError::kNoSuchTable, op.name);
  const auto is_dropped = [&op](const TableIndex& index) {
    return op.indexes.empty() || index.shape == op.indexes.front();
  };
  // So a program may drop an index at each start.
  if (!op.indexes.empty() && std::ranges::count(old->dropped, op.indexes.front()) > 0)
    return Outcome();
  if (!op.indexes.empty() && (old->is_queue || std::ranges::none_of(old->indexes, is_dropped))) {
    return RefuseForKey(KvError::kBadTableRequest, op.name,
                        old->is_queue ? "a queue needs its indexes"
                                      : "it has no such index: say whether it is unique");
  }
  Table table = *old;
  for (const TableIndex& index : table.indexes) {
    if (is_dropped(index)) KEEL_RETURN_IF_ERROR(DropIndex(index));
  }
  if (op.indexes.empty()) {
    parts_.tables->by_prefix.erase(op.name + '/');
    parts_.tables->building.erase(op.name);
    KEEL_RETURN_IF_ERROR(parts_.pending->Delete(DefinitionKey(op.name)).status());
  } else {
    table.RemoveIndex(op.indexes.front());
    KEEL_RETURN_IF_ERROR(Save(std::move(table)));
  }
  return Outcome();
}

Status TableApplier::Rebuild(Table table) {
  for (size_t i = 0; i < table.indexes.size(); ++i) {
    KEEL_RETURN_IF_ERROR(DropIndex(table.indexes[i]));
    table.RestartIndex(i, keys_.revision());
  }
  return Save(std::move(table));
}

Status TableApplier::DropIndex(const TableIndex& index) {
  // A failed index was dropped when it failed.
  if (index.state == IndexState::kFailed || !parts_.tables->dropped.insert(index.id).second)
    return {};
  return parts_.pending->Put({.key = std::string(kDroppedPrefix) + index.id});
}

Status TableApplier::Save(Table table) {
  KEEL_RETURN_IF_ERROR(
      parts_.pending->Put({.key = DefinitionKey(table.name), .value = table.Encode()}));
  RememberTable(std::move(table), parts_.tables);
  return {};
}

// ---- steps ----

Status TableApplier::Build(Table table) {
  for (TableIndex& index : table.indexes) {
    if (index.state == IndexState::kBuilding) KEEL_RETURN_IF_ERROR(BuildIndex(table, &index));
  }
  return Save(std::move(table));
}

Status TableApplier::BuildIndex(const Table& table, TableIndex* index) {
  const auto rows = keys_.Walk({RowKey(table.name, index->built_until), RowsOf(table.name).end},
                               keys_.revision(), Direction::kForward, false);
  while (rows->Next()) {
    if (spent_bytes_ >= kTableStepBytes) {
      index->built_until = table.IdIn(rows->key());
      return {};
    }
    KEEL_ASSIGN_OR_RETURN(const KeyValue row, rows->ToKeyValue(true));
    spent_bytes_ += std::max(kTableStepBytesPerRow, row.key.size() + row.value.size());
    KEEL_ASSIGN_OR_RETURN(index->failure, AddEntry(table, *index, row));
    if (!index->failure.empty()) break;
    ++index->rows_done;
  }
  KEEL_RETURN_IF_ERROR(rows->status());
  if (!index->failure.empty()) KEEL_RETURN_IF_ERROR(DropIndex(*index));
  index->state = index->failure.empty() ? IndexState::kReady : IndexState::kFailed;
  index->built_until.clear();
  return {};
}

Result<std::string> TableApplier::AddEntry(const Table& table, const TableIndex& index,
                                           const KeyValue& row) {
  const Result<JsonFields> fields = table.ParseRow(ViewOf(row));
  const auto found = fields.ok() ? index.EntryOf(*fields, table.IdIn(row.key)) : fields.status();
  if (!found.ok()) {
    return "the row " + QuoteRow(row.key) +
           " does not fit: " + std::string(found.status().message());
  }
  if (!found->has_value()) return std::string();
  const IndexEntry& entry = **found;
  // The row may have been written since the index was defined.
  KEEL_ASSIGN_OR_RETURN(const auto head, parts_.pending->FindHead(entry.key));
  if (head.has_value()) return std::string();
  if (entry.unique_bytes != 0) {
    const std::string values = entry.key.substr(0, entry.unique_bytes);
    const auto same = keys_.Walk(PrefixRange(values), keys_.revision(), Direction::kForward, true);
    const std::string owner = same->Next() ? RowKey(table.name, index.RowIdIn(same->key()))
                                           : unique_.try_emplace(values, row.key).first->second;
    KEEL_RETURN_IF_ERROR(same->status());
    if (owner != row.key) {
      return "the rows " + QuoteRow(owner) + " and " + QuoteRow(row.key) + " have the same " +
             index.NameFields();
    }
  }
  KEEL_RETURN_IF_ERROR(parts_.pending->Put({.key = entry.key}));
  return std::string();
}

Status TableApplier::DeleteEntries() {
  const std::string id = *parts_.tables->dropped.begin();
  const auto entries =
      keys_.Walk(PrefixRange(EntriesPrefix(id)), keys_.revision(), Direction::kForward, false);
  for (size_t count = 0; entries->Next(); ++count) {
    if (count == kDeletedEntriesPerStep) return {};
    KEEL_RETURN_IF_ERROR(parts_.pending->Delete(entries.get()));
  }
  KEEL_RETURN_IF_ERROR(entries->status());
  parts_.tables->dropped.erase(id);
  return parts_.pending->Delete(std::string(kDroppedPrefix) + id).status();
}

}  // namespace keel::kv
