// Writes each step of a feed to PostgreSQL, in one transaction with its position.
//
// During a copy the rows go into keel_copy, and the copy's last step publishes them.
#include <algorithm>
#include <cstdlib>
#include <map>
#include <set>
#include <utility>

#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/feed/schema.h"
#include "tools/keelctl/feed/sink.h"
#include "tools/keelctl/feed/sql_rows.h"

namespace keel::ctl::feed {
namespace {

using std::chrono::steady_clock;

// An idle feed renews its lag this often, which also shows a second feed that it lives.
constexpr std::chrono::seconds kIdleWriteInterval(1);
constexpr std::chrono::seconds kTakeOverAfter(3);

constexpr const char* kOverwrite =
    " DO UPDATE SET data = excluded.data, revision = excluded.revision, unparsed = "
    "excluded.unparsed";
// Compares a row t with a row c of the copy.
constexpr const char* kSameContent =
    "c.id = t.id AND c.data IS NOT DISTINCT FROM t.data AND c.unparsed IS NOT DISTINCT FROM "
    "t.unparsed";

// `sent_at` precedes the query that has read the lag, so the result is never too late.
SteadyTime SubtractLag(SteadyTime sent_at, const std::string& seconds) {
  const std::chrono::duration<double> lag(std::strtod(seconds.c_str(), nullptr));
  return sent_at - std::chrono::ceil<steady_clock::duration>(lag);
}

// The effect of a step on one table.
struct TableWrites {
  std::vector<SqlRow> puts;
  std::vector<SqlRow> deletes;
};

std::map<size_t, TableWrites> CollectWrites(const Step& step) {
  std::map<size_t, TableWrites> writes;
  const auto add = [&](const Change& change) {
    SqlRow row{.id = ToSqlId(change.key.key_part), .revision = change.revision};
    TableWrites& table = writes[change.key.table];
    if (change.value.has_value()) row.value = *change.value;
    (change.value.has_value() ? table.puts : table.deletes).push_back(std::move(row));
  };
  // Only the last change of each row counts.
  std::set<std::pair<size_t, std::string_view>> seen;
  for (auto change = step.changes.rbegin(); change != step.changes.rend(); ++change) {
    if (seen.emplace(change->key.table, change->key.key_part).second) add(*change);
  }
  for (const Change& row : step.page) add(row);
  return writes;
}

class SqlSink final : public Sink {
 public:
  SqlSink(Schema* schema, Terminal* terminal, std::vector<std::string> named)
      : schema_(*schema),
        terminal_(*terminal),
        database_(schema->database()),
        named_(std::move(named)),
        feed_(schema->Qualify("keel_feed")),
        copy_(schema->Qualify("keel_copy")),
        set_aside_(schema->Qualify("keel_set_aside")) {}

  Result<Start> Resume(const ReadHeadNow& read_head, const CheckTable& check) override {
    const SteadyTime sent_at = steady_clock::now();
    Start start;
    const Status status = database_.Transact([&]() -> Status {
      KEEL_ASSIGN_OR_RETURN(Schema::State state, schema_.Open(read_head));
      start.current_at = SubtractLag(sent_at, state.lag_seconds);
      KEEL_ASSIGN_OR_RETURN(const bool has_new_table, AddTables(state.tables, check));
      if (!has_new_table && state.position && state.position->tables == HashTables(tables_)) {
        position_ = *state.position;
        return {};
      }
      // The copy begins under the lock, so that a feed which runs notices the new tables.
      position_ = BeginCopy(state.head, tables_);
      KEEL_RETURN_IF_ERROR(database_.Execute("DELETE FROM " + copy_));
      return database_.Execute("UPDATE " + feed_ + " SET position = $1, is_copying = true",
                               {position_.ToString()});
    });
    KEEL_RETURN_IF_ERROR(status);
    start.tables = tables_;
    start.position = position_;
    return start;
  }

  Status Write(const Step& step, const std::function<void()>& meanwhile) override {
    const bool is_idle = step.changes.empty() && !step.to.cursor && !position_.cursor;
    if (is_idle && steady_clock::now() < written_at_ + kIdleWriteInterval) return {};
    std::map<size_t, TableWrites> writes = CollectWrites(step);
    std::vector<std::span<SqlRow>> puts;
    for (auto& [table, rows] : writes) puts.emplace_back(rows.puts);
    std::string set_aside_rows;
    database_.SetMeanwhile(meanwhile);
    const Status status = TransactWithRows(database_, puts, [&]() -> Status {
      KEEL_ASSIGN_OR_RETURN(const bool must_set_aside, MovePosition(step));
      if (step.begins_copy) return database_.Execute("DELETE FROM " + copy_);
      for (const auto& [table, rows] : writes)
        KEEL_RETURN_IF_ERROR(WriteRows(tables_[table], rows));
      return position_.cursor && !step.to.cursor ? Publish(must_set_aside, &set_aside_rows)
                                                 : Status();
    });
    database_.SetMeanwhile({});
    KEEL_RETURN_IF_ERROR(status);
    if (!set_aside_rows.empty()) {
      terminal_.Note("Rows that are missing or different in the new cluster, and that are now in " +
                     schema_.Describe("keel_set_aside") + ": " + set_aside_rows + ".");
    }
    position_ = step.to;
    written_at_ = steady_clock::now();
    return {};
  }

  Result<std::optional<SteadyTime>> WatchOtherFeed() override {
    const std::string sql =
        "SELECT position, current_at, extract(epoch FROM now() - current_at) FROM " + feed_;
    KEEL_ASSIGN_OR_RETURN(const Postgres::Rows before, database_.Query(sql));
    for (const SteadyTime end = steady_clock::now() + kTakeOverAfter; steady_clock::now() < end;) {
      interrupt::SleepUntil(steady_clock::now() + std::chrono::milliseconds(250));
      const SteadyTime sent_at = steady_clock::now();
      KEEL_ASSIGN_OR_RETURN(const Postgres::Rows now, database_.Query(sql));
      // Without a position, somebody has requested a new copy, which Resume begins.
      if (before.empty() || now.empty() || now[0][0].empty()) break;
      if (now[0][0] != before[0][0] || now[0][1] != before[0][1]) {
        return std::optional(SubtractLag(sent_at, now[0][2]));
      }
    }
    return std::optional<SteadyTime>();
  }

 private:
  // Adds the named tables to those of the schema, and returns whether any was new.
  Result<bool> AddTables(std::map<std::string, Schema::Table>& known, const CheckTable& check) {
    bool has_new_table = false;
    for (const std::string& name : named_) {
      if (std::exchange(known[name].is_fed, true)) continue;
      has_new_table = true;
      KEEL_RETURN_IF_ERROR(check(name, /*is_new=*/true));
      KEEL_RETURN_IF_ERROR(schema_.RequireFreeNames(name, known[name]));
      KEEL_RETURN_IF_ERROR(schema_.Record(name, known[name]));
    }
    tables_.clear();
    for (const auto& [name, table] : known) {
      if (!table.is_fed) continue;
      const Status status = check(name, /*is_new=*/false);
      if (keel::ErrorKindOf(status) == keel::ErrorKind::kDenied &&
          std::ranges::count(named_, name) == 0) {
        return FailedPrecondition(status.message() +
                                  "; an earlier feed has named it, so let this user read it, or "
                                  "drop its SQL table, or if it has none, delete its row in " +
                                  schema_.Describe("keel_tables"));
      }
      KEEL_RETURN_IF_ERROR(status);
      tables_.push_back(name);
    }
    return has_new_table;
  }

  // Also locks the schema. Returns whether the visible rows are those of another cluster.
  Result<bool> MovePosition(const Step& step) {
    std::string sql = "UPDATE " + feed_ + " SET position = $1, is_copying = ";
    sql += step.to.cursor ? "true" : "false, revision = " + std::to_string(step.to.revision);
    if (step.current_at.has_value()) {
      const auto lag =
          std::chrono::ceil<std::chrono::milliseconds>(steady_clock::now() - *step.current_at);
      sql += ", current_at = now() - interval '" + std::to_string(lag.count()) + " milliseconds'";
    }
    KEEL_ASSIGN_OR_RETURN(
        const Postgres::Rows moved,
        database_.Query(sql + " WHERE position = $2 RETURNING generation <> visible_generation",
                        {step.to.ToString(), position_.ToString()}));
    if (moved.empty()) return AlreadyExists("another feed has moved the position");
    return moved[0][0] == "t";
  }

  // A table's name has no quotes or backslashes, since Keel has accepted it.
  static std::string Literal(const std::string& table) { return "'" + table + "'"; }

  Status WriteRows(const std::string& table, const TableWrites& rows) {
    const bool is_copy = position_.cursor.has_value();
    const std::string target = is_copy ? copy_ : schema_.Qualify(SqlNameOf(table));
    const std::string column = is_copy ? "table_name, " : "";
    const std::string value = is_copy ? Literal(table) + ", " : "";
    // Deletes come first, so that a unique index of the user allows a value to move.
    const std::string remove = "DELETE FROM " + target + " WHERE " +
                               (is_copy ? "table_name = " + Literal(table) + " AND " : "") +
                               "id IN (SELECT id FROM " + kNewRows + ")";
    KEEL_RETURN_IF_ERROR(QueryWithRows(database_, remove, rows.deletes).status());
    const std::string put = "INSERT INTO " + target + " (" + column + kRowColumns + ") SELECT " +
                            value + kRowColumns + " FROM " + kNewRows + " ON CONFLICT (" + column +
                            "id)" + kOverwrite;
    return QueryWithRows(database_, put, rows.puts).status();
  }

  Status Publish(bool must_set_aside, std::string* set_aside_rows) {
    // These joins cover whole tables, some of which grow during the statement. A planner that takes
    // one for empty would choose a nested loop, and need quadratic time. Other engines may lack the
    // setting.
    KEEL_RETURN_IF_ERROR(
        database_.Execute("ANALYZE " + copy_ +
                          " (table_name, id); SELECT set_config(name, 'off', true) FROM "
                          "pg_catalog.pg_settings WHERE name = 'enable_nestloop'"));
    KEEL_ASSIGN_OR_RETURN(auto known, schema_.ReadTables());
    for (const std::string& table : tables_) {
      Schema::Table& record = known[table];
      record.is_fed = true;
      if (!record.has_rows)
        KEEL_RETURN_IF_ERROR(schema_.CreateTables(table, record, /*with_rows=*/true));
      if (must_set_aside) KEEL_RETURN_IF_ERROR(SetAside(table));
      KEEL_RETURN_IF_ERROR(PublishTable(table));
    }
    KEEL_ASSIGN_OR_RETURN(
        const Postgres::Rows count,
        database_.Query("SELECT count(*) FROM " + set_aside_ + " WHERE set_aside_at IS NULL"));
    if (must_set_aside) *set_aside_rows = count[0][0];
    return database_.Execute("UPDATE " + set_aside_ +
                             " SET set_aside_at = now() WHERE set_aside_at IS NULL; DELETE FROM " +
                             copy_ + "; UPDATE " + feed_ + " SET visible_generation = generation");
  }

  // Returns the beginning of a condition that looks for a row c of the table in the copy.
  [[nodiscard]] std::string InCopy(const std::string& table) const {
    return "EXISTS (SELECT 1 FROM " + copy_ + " c WHERE c.table_name = " + Literal(table) + " AND ";
  }

  Status SetAside(const std::string& table) {
    const std::string is_pending = "set_aside_at IS NULL AND table_name = " + Literal(table);
    const std::string has_survived = InCopy(table) + kSameContent + ")";
    return database_.Execute("DELETE FROM " + set_aside_ + " t WHERE " + is_pending + " AND " +
                             has_survived + "; INSERT INTO " + set_aside_ + " (table_name, " +
                             kRowColumns + ") SELECT " + Literal(table) + ", " + kRowColumns +
                             " FROM " + schema_.Qualify(SqlNameOf(table)) + " t WHERE NOT " +
                             has_survived + " AND NOT EXISTS (SELECT 1 FROM " + set_aside_ +
                             " c WHERE " + is_pending + " AND " + kSameContent + ")");
  }

  Status PublishTable(const std::string& table) {
    const std::string target = schema_.Qualify(SqlNameOf(table));
    return database_.Execute(
        "DELETE FROM " + target + " t WHERE NOT " + InCopy(table) + "c.id = t.id); INSERT INTO " +
        target + " (" + kRowColumns + ") SELECT " + kRowColumns + " FROM " + copy_ +
        " c WHERE table_name = " + Literal(table) + " AND NOT EXISTS (SELECT 1 FROM " + target +
        " t WHERE " + kSameContent + " AND c.revision = t.revision) ON CONFLICT (id)" + kOverwrite);
  }

  Schema& schema_;
  Terminal& terminal_;
  Postgres& database_;
  const std::vector<std::string> named_;
  const std::string feed_;
  const std::string copy_;
  const std::string set_aside_;
  std::vector<std::string> tables_;
  Position position_;  // the stored one, which is older than the feed's while nothing changes
  SteadyTime written_at_ = SteadyTime::min();
};

}  // namespace

std::unique_ptr<Sink> MakeSqlSink(Schema* schema, Terminal* terminal,
                                  std::vector<std::string> tables) {
  return std::make_unique<SqlSink>(schema, terminal, std::move(tables));
}

}  // namespace keel::ctl::feed
