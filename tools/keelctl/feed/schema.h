// The SQL schema of one cluster, which `feed` and `table retire` share. One thread.
//
// Its table keel_feed has one row, with the cluster's id and the feed's position; whoever changes
// the schema locks that row. keel_tables records which SQL tables are ours, so that nothing is
// ever written to a table of the user.
//
// Revisions can go back with a restore, so each accepted cluster begins a new *generation*. The
// feed's tables stay in the old one until the next copy has set their lost rows aside.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/feed/position.h"
#include "tools/keelctl/feed/postgres.h"

namespace keel::ctl::feed {

inline constexpr Flag kSchemaFlag = {"schema", 0, FlagKind::kText, "keel",
                                     "the SQL schema; each cluster needs its own"};
inline constexpr Flag kAcceptClusterFlag = {
    "accept-cluster", 0, FlagKind::kText, "",
    "after a restore: the cluster id from the error message; rows that Keel has lost go to "
    "keel_set_aside"};

// Checks --to and --schema.
Status CheckSchemaFlags(const FlagValues& flags);
// Returns the name of a table of Keel in SQL.
[[nodiscard]] std::string SqlNameOf(const std::string& table);

class Schema {
 public:
  // Reads --to, --schema and --accept-cluster.
  explicit Schema(const FlagValues& flags);

  [[nodiscard]] Postgres& database() { return database_; }
  [[nodiscard]] const Postgres& database() const { return database_; }
  // Return the name of a SQL table of this schema, for a statement and for people.
  [[nodiscard]] std::string Qualify(std::string_view name) const;
  [[nodiscard]] std::string Describe(std::string_view name) const;

  struct Table {
    bool is_fed = false;
    bool has_rows = false;     // the feed has created its SQL table, and that still exists
    bool has_retired = false;  // the same for TABLE_retired
  };
  struct State {
    Head head;
    std::optional<Position> position;
    std::string lag_seconds;
    std::string generation;
    std::map<std::string, Table> tables;
  };
  [[nodiscard]] Result<bool> IsCreated() { return Exists("keel_feed"); }
  // The other functions need a transaction. Open() comes first: it creates the schema if
  // necessary, and locks it. It fails if the schema belongs to another cluster.
  [[nodiscard]] Result<State> Open(const ReadHeadNow& read_head);
  // Fails if the SQL tables that the record lacks cannot be created.
  Status RequireFreeNames(const std::string& table, const Table& record);
  // Creates TABLE_retired and its view if they are missing, and `with_rows` also the feed's table.
  Status CreateTables(const std::string& table, Table record, bool with_rows);
  // Saves the record, and defines the view TABLE_all to match it.
  Status Record(const std::string& table, const Table& record);
  // Also forgets the SQL tables that the user has dropped.
  [[nodiscard]] Result<std::map<std::string, Table>> ReadTables();

 private:
  [[nodiscard]] Result<bool> Exists(const std::string& name);
  Status Create(const Head& head);
  // Lets the schema change to the cluster of `head`, if the user has accepted that.
  Status Accept(const Head& head, const std::string& owner);

  Postgres database_;
  const std::string name_;
  const std::string accepted_;
};

}  // namespace keel::ctl::feed
