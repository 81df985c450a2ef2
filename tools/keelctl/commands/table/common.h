// The parts that `table` and `queue` share. The command's thread calls them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "api/keel/kv.pb.h"
#include "api/keel/tables.pb.h"
#include "base/document/value.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/rows/row_formatter.h"

namespace keel::ctl {

struct WordCount {
  size_t min = 1;
  size_t max = SIZE_MAX;
};
// Checks the arguments and the output format. After a mistake it prints the error, and returns the
// exit code.
[[nodiscard]] std::optional<ExitCode> RefuseUsage(CommandContext& context, WordCount count,
                                                  bool allows_csv = false);

// Returns the JSON for a word of the command line: an integer, a boolean or a string.
[[nodiscard]] std::string WordToJson(const std::string& word);
// Formats a value for a column. A scalar looks like the word that stands for it.
[[nodiscard]] std::string FormatCell(const Terminal& terminal, const document::Value* value);

// ---- definitions ----

// Describes the table or queue with this name, or all of them if it is empty.
[[nodiscard]] Result<api::TablesResponse> ListTables(CommandContext& context,
                                                     const std::string& name);
// Returns "user,status" or "unique email".
[[nodiscard]] std::string DescribeIndex(const api::Index& index);
inline constexpr Flag kReviveFlag = {"revive", 0, FlagKind::kSwitch, "false",
                                     "also build indexes that were dropped or have failed"};
using TablesPrinter = ExitCode (*)(CommandContext&, const api::TablesResponse&);
// Creates a table or a queue, waits for its indexes, and prints it.
[[nodiscard]] ExitCode CreateAndWait(CommandContext& context,
                                     const api::CreateTableRequest& request, TablesPrinter print);
inline constexpr Flag kDropYesFlag = {"yes", 'y', FlagKind::kSwitch, "false",
                                      "drop without asking"};
// Drops a table, a queue or an index, after the user has agreed.
[[nodiscard]] ExitCode ConfirmAndDrop(CommandContext& context, const api::DropTableRequest& request,
                                      bool must_be_queue);

// ---- rows ----

// Ids have the same text form as in the libraries (docs/reference/tables.md).
// Returns the number if the id is one: a decimal without a sign or leading zeros.
[[nodiscard]] std::optional<int64_t> ParseRowNumber(std::string_view id);
// Returns the part of the row's key after the table's name and the slash.
[[nodiscard]] std::string EncodeRowId(const std::string& id);

// `get` and `del` call it for a key that does not exist. If the key is like orders/1, and that row
// exists, it names the command for the row on standard error. `history` and `undo` name its key.
void HintAtRow(CommandContext& context, const std::string& key);

struct TableRow {
  document::Value id;     // a number or a string, whose text is the id's text form
  document::Value value;  // a string if the key is older than its table, and holds no JSON
};
[[nodiscard]] TableRow ParseTableRow(const std::string& table, const mvccpb::KeyValue& kv);
[[nodiscard]] std::string RowJson(const TableRow& row);

// Passes the reply to `take`; without a limit, the replies for all pages. It sets the revision of
// the query if that has none, so all pages, and a second walk, show the same state.
Status WalkQuery(CommandContext& context, api::QueryRequest* query,
                 const std::function<Status(const api::QueryResponse&)>& take);
// Takes the fields from the flag --fields.
Status AddFieldsOfFlag(const FlagValues& flags, api::QueryRequest* query);

struct WrittenRows {
  uint64_t rows = 0;
  int64_t revision = 0;
  std::string cursor;
};
// Writes the rows of the query as a file. The table and the fields are those of the query.
[[nodiscard]] Result<WrittenRows> WriteRowFile(CommandContext& context, api::QueryRequest query,
                                               RowFormatter::Options options, int descriptor);

struct RowPage {
  std::vector<TableRow> rows;
  std::string cursor;
  int64_t count = 0;  // if the query asks only for that
};
[[nodiscard]] std::set<std::string> ListFields(const RowPage& page);
[[nodiscard]] Result<RowPage> QueryRows(CommandContext& context, api::QueryRequest query);
inline constexpr Flag kPageLimitFlag = {"limit", 0, FlagKind::kInteger, "100",
                                        "show at most this many (0: all)"};
inline constexpr Flag kCursorFlag = {
    "cursor", 0, FlagKind::kText, "",
    "show the next page, with the cursor that the previous page printed"};

// Prints the page that --limit and --cursor choose. `to_columns` lays it out for people.
[[nodiscard]] ExitCode PrintQuery(CommandContext& context, api::QueryRequest query,
                                  Table (*to_columns)(const Terminal&, const RowPage&));

// Runs the operations exactly once, in one transaction.
[[nodiscard]] Result<api::TxnResponse> WriteRows(CommandContext& context,
                                                 const api::TxnRequest& request);
// Runs an insert or an enqueue, and prints its number.
[[nodiscard]] ExitCode InsertAndPrint(CommandContext& context, const api::TxnRequest& request);

}  // namespace keel::ctl
