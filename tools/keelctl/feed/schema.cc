#include "tools/keelctl/feed/schema.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/text.h"
#include "tools/keelctl/feed/sql_rows.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl::feed {
namespace {

constexpr std::string_view kSchemaFormat = "1";
// PostgreSQL cuts longer names in silence.
constexpr size_t kIdentifierBytesMax = 63;
constexpr size_t kSqlNameBytesMax = kIdentifierBytesMax - std::string_view("_retired").size();

bool IsPlainInSql(char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_'; }

}  // namespace

Status CheckSchemaFlags(const FlagValues& flags) {
  KEEL_RETURN_IF_ERROR(CheckConnectionString(flags.Text("to")));
  const std::string& name = flags.Text("schema");
  if (!name.empty() && name.size() <= kIdentifierBytesMax &&
      std::ranges::all_of(name, IsPlainInSql)) {
    return {};
  }
  return InvalidArgument("invalid --schema " + Quote(name) +
                         ": want up to 63 lower-case letters, digits and underscores");
}

std::string SqlNameOf(const std::string& table) {
  std::string name = LowerCase(table);
  std::ranges::replace_if(name, [](char c) { return !IsPlainInSql(c); }, '_');
  if (name.size() <= kSqlNameBytesMax) return name;
  const std::string hash = "_" + keel::Hex(Sha256Of(table).substr(0, 4));
  return name.substr(0, kSqlNameBytesMax - hash.size()) + hash;
}

Schema::Schema(const FlagValues& flags)
    : database_(flags.Text("to")),
      name_(flags.Text("schema")),
      accepted_(flags.Text("accept-cluster")) {}

std::string Schema::Qualify(std::string_view name) const {
  return QuoteIdentifier(name_) + "." + QuoteIdentifier(name);
}

std::string Schema::Describe(std::string_view name) const {
  return name_ + "." + std::string(name);
}

// Unlike information_schema, the catalogue also lists what this user may not read.
Result<bool> Schema::Exists(const std::string& name) {
  KEEL_ASSIGN_OR_RETURN(
      const Postgres::Rows found,
      database_.Query("SELECT 1 FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace s ON s.oid "
                      "= c.relnamespace WHERE s.nspname = $1 AND c.relname = $2",
                      {name_, name}));
  return !found.empty();
}

Status Schema::Create(const Head& head) {
  // CREATE SCHEMA IF NOT EXISTS would need the right to create one even if it exists.
  KEEL_ASSIGN_OR_RETURN(
      const Postgres::Rows found,
      database_.Query("SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = $1", {name_}));
  if (found.empty()) {
    KEEL_RETURN_IF_ERROR(database_.Execute("CREATE SCHEMA " + QuoteIdentifier(name_)));
  }
  const std::string feed = Qualify("keel_feed");
  const std::string rows = std::string("table_name text NOT NULL, ") + kRowColumnTypes;
  const Postgres::Texts statements = {
      "CREATE TABLE " + feed +
          " (format int PRIMARY KEY, cluster text NOT NULL, position text, revision bigint, "
          "current_at timestamptz NOT NULL DEFAULT now(), is_copying boolean NOT NULL DEFAULT "
          "false, generation int NOT NULL DEFAULT 0, visible_generation int NOT NULL DEFAULT 0)",
      "CREATE TABLE " + Qualify("keel_tables") +
          " (name text PRIMARY KEY, sql_name text NOT NULL, is_fed boolean NOT NULL, has_rows "
          "boolean NOT NULL, has_retired boolean NOT NULL, retired_at timestamptz)",
      "CREATE TABLE " + Qualify("keel_copy") + " (" + rows + ", PRIMARY KEY (table_name, id))",
      // A database with logical replication refuses updates of a table without a primary key.
      "CREATE TABLE " + Qualify("keel_set_aside") + " (" + rows +
          ", set_aside_at timestamptz, number bigserial PRIMARY KEY)",
      "CREATE VIEW " + Qualify("keel_status") +
          " AS SELECT cluster, revision, CASE WHEN revision IS NOT NULL THEN now() - current_at "
          "END AS lag, is_copying FROM " +
          feed};
  KEEL_RETURN_IF_ERROR(database_.Execute(Join(statements, "; ")));
  return database_.Execute("INSERT INTO " + feed + " (format, cluster) VALUES ($1, $2)",
                           {std::string(kSchemaFormat), head.cluster});
}

Result<Schema::State> Schema::Open(const ReadHeadNow& read_head) {
  KEEL_ASSIGN_OR_RETURN(const bool exists, IsCreated());
  if (!exists) {
    KEEL_ASSIGN_OR_RETURN(const Head head, read_head());
    KEEL_RETURN_IF_ERROR(Create(head));
  }
  KEEL_ASSIGN_OR_RETURN(
      const Postgres::Rows rows,
      database_.Query("SELECT format, cluster, position, extract(epoch FROM now() - current_at) "
                      "FROM " +
                      Qualify("keel_feed") + " FOR UPDATE"));
  if (rows.size() != 1 || rows[0][0] != kSchemaFormat) {
    return FailedPrecondition("this keelctl cannot read " + Describe("keel_feed") +
                              ": use a newer one, or another --schema");
  }
  std::string owner = rows[0][1];
  State state{.lag_seconds = rows[0][3]};
  // Under the lock, no other feed can get ahead of this read.
  KEEL_ASSIGN_OR_RETURN(state.head, read_head());
  if (!rows[0][2].empty()) {
    KEEL_ASSIGN_OR_RETURN(state.position, Position::Parse(rows[0][2]));
  }
  if (owner == state.head.cluster && state.position && !state.position->IsInHistoryOf(state.head)) {
    // The cluster has gone back. That must be recorded now, since its next writes will hide it.
    owner += "@" + std::to_string(state.position->revision);
    KEEL_RETURN_IF_ERROR(database_.Execute(
        "UPDATE " + Qualify("keel_feed") + " SET cluster = $1, position = NULL", {owner}));
    if (accepted_ != owner) KEEL_RETURN_IF_ERROR(database_.Execute("COMMIT"));
  }
  if (owner != state.head.cluster) {
    KEEL_RETURN_IF_ERROR(Accept(state.head, owner));
    state.position.reset();
  }
  KEEL_ASSIGN_OR_RETURN(const Postgres::Rows generation,
                        database_.Query("SELECT generation FROM " + Qualify("keel_feed")));
  state.generation = generation[0][0];
  KEEL_ASSIGN_OR_RETURN(state.tables, ReadTables());
  return state;
}

Status Schema::Accept(const Head& head, const std::string& owner) {
  // The word names one loss, so a flag that stays in a service's settings accepts no later one.
  const bool has_gone_back = owner.starts_with(head.cluster + "@");
  const std::string word = has_gone_back ? owner : head.cluster;
  if (accepted_ != word) {
    const std::string reason =
        has_gone_back ? " has writes that the cluster has lost"
                      : " belongs to the cluster " + owner + ", but this is " + head.cluster;
    const std::string standby =
        has_gone_back
            ? ""
            : "If the feed reads a standby, move it to the primary before you retire rows. ";
    return FailedPrecondition("the SQL schema " + name_ + reason + ", so no row was changed. " +
                              standby +
                              "For a second cluster, choose another --schema. After a restore "
                              "or a switchover, run this command once with --accept-cluster " +
                              word + ": the feed then keeps the rows that Keel has lost in " +
                              Describe("keel_set_aside"));
  }
  // An unfinished copy may have rows that the visible tables lack. They get no time yet, because
  // the end of the next copy drops those that have survived in Keel.
  KEEL_RETURN_IF_ERROR(database_.Execute("INSERT INTO " + Qualify("keel_set_aside") +
                                         " (table_name, " + kRowColumns + ") SELECT table_name, " +
                                         kRowColumns + " FROM " + Qualify("keel_copy") +
                                         "; DELETE FROM " + Qualify("keel_copy")));
  return database_.Execute("UPDATE " + Qualify("keel_feed") +
                               " SET cluster = $1, position = NULL, generation = generation + 1",
                           {head.cluster});
}

Result<std::map<std::string, Schema::Table>> Schema::ReadTables() {
  KEEL_ASSIGN_OR_RETURN(
      const Postgres::Rows rows,
      database_.Query("SELECT name, is_fed, has_rows, has_retired FROM " + Qualify("keel_tables")));
  std::map<std::string, Table> tables;
  for (const Postgres::Texts& row : rows) {
    const Table stored{row[1] == "t", row[2] == "t", row[3] == "t"};
    Table& table = tables[row[0]] = stored;
    if (stored.has_rows) {
      KEEL_ASSIGN_OR_RETURN(table.has_rows, Exists(SqlNameOf(row[0])));
      table.is_fed = table.has_rows;
    }
    if (stored.has_retired) {
      KEEL_ASSIGN_OR_RETURN(table.has_retired, Exists(SqlNameOf(row[0]) + "_retired"));
    }
    if (table.has_rows != stored.has_rows || table.has_retired != stored.has_retired) {
      KEEL_RETURN_IF_ERROR(Record(row[0], table));
    }
  }
  return tables;
}

Status Schema::RequireFreeNames(const std::string& table, const Table& record) {
  const std::string name = SqlNameOf(table);
  KEEL_ASSIGN_OR_RETURN(
      const Postgres::Rows others,
      database_.Query("SELECT name FROM " + Qualify("keel_tables") +
                          " WHERE name <> $1 AND (is_fed OR has_retired) AND (sql_name IN ($2, $3, "
                          "$4) OR $2 IN (sql_name || '_retired', sql_name || '_all'))",
                      {table, name, name + "_retired", name + "_all"}));
  if (!others.empty()) {
    return FailedPrecondition("the tables " + Quote(table) + " and " + Quote(others[0][0]) +
                              " would share a name in SQL: give one of them another --schema");
  }
  Postgres::Texts needed;
  if (!record.has_retired) needed = {name + "_retired", name + "_all"};
  if (record.is_fed && !record.has_rows) needed.push_back(name);
  for (const std::string& each : needed) {
    KEEL_ASSIGN_OR_RETURN(const bool exists, Exists(each));
    if (!exists) continue;
    return FailedPrecondition(Describe(each) + " exists, and was not made for the table " +
                              Quote(table) + ": rename it, or choose another --schema");
  }
  return {};
}

Status Schema::CreateTables(const std::string& table, Table record, bool with_rows) {
  KEEL_RETURN_IF_ERROR(RequireFreeNames(table, record));
  const std::string name = SqlNameOf(table);
  if (with_rows && !std::exchange(record.has_rows, true)) {
    KEEL_RETURN_IF_ERROR(database_.Execute("CREATE TABLE " + Qualify(name) + " (" +
                                           kRowColumnTypes + ", PRIMARY KEY (id))"));
  }
  if (!std::exchange(record.has_retired, true)) {
    KEEL_RETURN_IF_ERROR(database_.Execute(
        "CREATE TABLE " + Qualify(name + "_retired") + " (" + kRowColumnTypes +
        ", generation int NOT NULL DEFAULT 0, retired_at timestamptz NOT NULL DEFAULT now(), "
        "PRIMARY KEY (id, revision, generation))"));
  }
  return Record(table, record);
}

Status Schema::Record(const std::string& table, const Table& record) {
  const std::string name = SqlNameOf(table);
  const auto text = [](bool value) { return value ? "true" : "false"; };
  KEEL_RETURN_IF_ERROR(database_.Execute(
      "INSERT INTO " + Qualify("keel_tables") +
          " (name, sql_name, is_fed, has_rows, has_retired) VALUES ($1, $2, $3, $4, $5) ON "
          "CONFLICT (name) DO UPDATE SET is_fed = excluded.is_fed, has_rows = excluded.has_rows, "
          "has_retired = excluded.has_retired",
      {table, name, text(record.is_fed), text(record.has_rows), text(record.has_retired)}));
  if (!record.has_retired) return {};
  const std::string retired = Qualify(name + "_retired");
  const std::string select = std::string("SELECT ") + kRowColumns;
  // A copy that is newer than the feed's rows would not fit the other tables yet.
  const auto is_visible = [&](const std::string& row) {
    if (!record.has_rows) return std::string("true");
    return "(" + row + ".generation, " + row +
           ".revision) <= (SELECT visible_generation, revision FROM " + Qualify("keel_feed") + ")";
  };
  std::string view = select + ", true AS is_retired FROM " + retired + " r WHERE " +
                     is_visible("r") + " AND NOT EXISTS (SELECT 1 FROM " + retired +
                     " n WHERE n.id = r.id AND " + is_visible("n") +
                     " AND (n.generation, n.revision) > (r.generation, r.revision))";
  if (record.has_rows) {
    view += " AND NOT EXISTS (SELECT 1 FROM " + Qualify(name) + " t WHERE t.id = r.id) UNION ALL " +
            select + ", false FROM " + Qualify(name);
  }
  return database_.Execute("CREATE OR REPLACE VIEW " + Qualify(name + "_all") + " AS " + view);
}

}  // namespace keel::ctl::feed
