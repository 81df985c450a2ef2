// table: defines tables and their indexes, and queries and writes their rows.
#include <algorithm>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/text.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/table/common.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

std::vector<api::Index> IndexesOfFlags(const FlagValues& flags) {
  std::vector<api::Index> indexes;
  for (const bool is_unique : {false, true}) {
    for (const std::string& list : flags.All(is_unique ? "unique" : "index")) {
      api::Index& index = indexes.emplace_back();
      index.set_unique(is_unique);
      for (const std::string& field : SplitList(list)) index.add_fields(field);
    }
  }
  return indexes;
}

std::string DescribeIndexState(const api::Table& table, const api::Index& index) {
  if (index.state() == api::Index::FAILED) return "failed: " + Printable(index.failure());
  if (index.state() != api::Index::BUILDING) return "ready";
  return "building: " + std::to_string(std::min(index.rows_done(), table.rows())) + " of " +
         std::to_string(table.rows()) + " rows";
}

std::string TableJson(const api::Table& table) {
  JsonArray indexes;
  for (const api::Index& index : table.indexes()) {
    JsonArray fields;
    for (const std::string& field : index.fields()) fields.Add(JsonString(field));
    JsonObject json;
    json.Raw("fields", fields.End())
        .Bool("unique", index.unique())
        .Text("state", LowerCase(api::Index::State_Name(index.state())));
    if (index.state() == api::Index::BUILDING) json.Number("rows_done", index.rows_done());
    if (index.state() == api::Index::FAILED) json.Text("failure", index.failure());
    indexes.Add(json.End());
  }
  return JsonObject()
      .Text("name", table.name())
      .Bool("is_queue", table.has_queue())
      .Number("rows", table.rows())
      .Raw("indexes", indexes.End())
      .End();
}

ExitCode PrintTables(CommandContext& context, const api::TablesResponse& reply) {
  Table columns{.heading = {"TABLE", "ROWS", "INDEX", "STATE"}};
  JsonArray json;
  for (const api::Table& table : reply.tables()) {
    json.Add(TableJson(table));
    std::string name = table.name() + (table.has_queue() ? " (queue)" : "");
    std::string rows = std::to_string(table.rows());
    if (table.indexes().empty()) columns.rows.push_back({name, rows, "", ""});
    for (const api::Index& index : table.indexes()) {
      columns.rows.push_back({std::exchange(name, ""), std::exchange(rows, ""),
                              DescribeIndex(index), DescribeIndexState(table, index)});
    }
  }
  const auto simple = [&] { return columns.rows.empty() ? "no tables\n" : columns.DrawPlain(); };
  return context.Print(Show(context.style(), {simple, [&] { return json.End() + "\n"; }}));
}

// A word such as total>=5.
struct FieldTerm {
  std::string field;
  std::string sign;
  std::string json;
};

Result<FieldTerm> ParseFieldTerm(const std::string& word, bool allows_bounds) {
  const size_t at = word.find_first_of(allows_bounds ? "=<>" : "=");
  if (at == 0 || at == std::string::npos || word[at - 1] == '!' || word.substr(at, 2) == "==") {
    return InvalidArgument("invalid " + Quote(word) + ": want field=value" +
                           (allows_bounds ? ", or a bound in quotes such as 'total>=5'" : ""));
  }
  if (word.find('.') < at)
    return InvalidArgument("invalid " + Quote(word) + ": want a top-level field, without a dot");
  const size_t length = word[at] != '=' && word[at + 1] == '=' ? 2 : 1;
  return FieldTerm{.field = word.substr(0, at),
                   .sign = word.substr(at, length),
                   .json = WordToJson(word.substr(at + length))};
}

// Returns the JSON object for words such as status=paid, or "" if there are none.
Result<std::string> FieldsToJson(std::span<const std::string> words) {
  JsonObject object;
  for (const std::string& word : words) {
    KEEL_ASSIGN_OR_RETURN(const FieldTerm term, ParseFieldTerm(word, /*allows_bounds=*/false));
    object.Raw(term.field, term.json);
  }
  return words.empty() ? std::string() : object.End();
}

Result<api::QueryRequest> QueryRequestOf(const CommandContext& context) {
  api::QueryRequest query;
  query.set_table(context.words()[0]);
  query.set_order_by(context.flags().Text("order-by"));
  query.set_reverse(context.flags().Switch("reverse"));
  query.set_count_only(context.flags().Switch("count"));
  KEEL_RETURN_IF_ERROR(AddFieldsOfFlag(context.flags(), &query));
  JsonObject equal;
  for (const std::string& word : std::span(context.words()).subspan(1)) {
    KEEL_ASSIGN_OR_RETURN(const FieldTerm term, ParseFieldTerm(word, /*allows_bounds=*/true));
    if (term.sign == "=") {
      query.set_equal(equal.Raw(term.field, term.json).End());
      continue;
    }
    if (query.order_by().empty()) query.set_order_by(term.field);
    if (query.order_by() != term.field) {
      return InvalidArgument("invalid " + Quote(word) + ": the rows are ordered by " +
                             Quote(query.order_by()) + ", so only that field can have bounds");
    }
    std::string* bound = term.sign == ">="   ? query.mutable_at_least()
                         : term.sign == ">"  ? query.mutable_above()
                         : term.sign == "<=" ? query.mutable_at_most()
                                             : query.mutable_below();
    if (!std::exchange(*bound, term.json).empty()) {
      return InvalidArgument("invalid " + Quote(word) + ": this bound is given twice");
    }
  }
  return query;
}

Table RowsToColumns(const Terminal& terminal, const RowPage& page) {
  const std::set<std::string> fields = ListFields(page);
  Table columns{.heading = {"ID"}};
  for (const std::string& field : fields) columns.heading.push_back(Printable(field));
  for (const TableRow& row : page.rows) {
    std::vector<std::string>& cells = columns.rows.emplace_back();
    cells.push_back(Printable(row.id.text));
    for (const std::string& field : fields)
      cells.push_back(FormatCell(terminal, row.value.Find(field)));
  }
  return columns;
}

Result<api::UpdateRequest> UpdateRequestOf(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  api::UpdateRequest update;
  update.set_table(context.words()[0]);
  update.set_id(EncodeRowId(context.words()[1]));
  update.set_returns_row(true);
  KEEL_ASSIGN_OR_RETURN(*update.mutable_set(), FieldsToJson(std::span(context.words()).subspan(2)));
  KEEL_ASSIGN_OR_RETURN(*update.mutable_expected(), FieldsToJson(flags.All("if")));
  for (const std::string& field : flags.All("remove")) update.add_remove(field);
  for (const std::string& word : flags.All("add")) {
    const size_t equals = word.find('=');
    const Result<int64_t> delta = ParseInt(word.substr(equals + 1), 10);
    if (equals == std::string::npos || !delta.ok()) {
      return InvalidArgument("invalid --add " + Quote(word) + ": want field=integer");
    }
    api::UpdateRequest::Add* add = update.add_add();
    add->set_field(word.substr(0, equals));
    add->set_delta(*delta);
  }
  if (update.set().empty() && update.remove().empty() && update.add().empty()) {
    return InvalidArgument("name a change: field=value, --add or --remove");
  }
  return update;
}

ExitCode RunTableCreate(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.max = 1})) return *refusal;
  api::CreateTableRequest request;
  request.set_name(context.words()[0]);
  request.set_revive(context.flags().Switch("revive"));
  for (const api::Index& index : IndexesOfFlags(context.flags())) *request.add_indexes() = index;
  return CreateAndWait(context, request, PrintTables);
}

ExitCode RunTableList(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.min = 0, .max = 1})) return *refusal;
  const auto reply = ListTables(context, context.words().empty() ? "" : context.words()[0]);
  return reply.ok() ? PrintTables(context, *reply) : context.Fail(reply.status());
}

ExitCode RunTableQuery(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {}, /*allows_csv=*/true)) return *refusal;
  const Result<api::QueryRequest> query = QueryRequestOf(context);
  if (!query.ok()) return context.Fail(ExitCode::kBadArguments, query.status().message());
  return PrintQuery(context, *query, RowsToColumns);
}

ExitCode RunTableInsert(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.min = 2, .max = 2})) return *refusal;
  api::TxnRequest request;
  api::InsertRequest* insert = request.add_success()->mutable_request_insert();
  insert->set_table(context.words()[0]);
  insert->set_value(context.words()[1]);
  insert->set_id(EncodeRowId(context.flags().Text("id")));
  if (context.flags().IsSet("id") && insert->id().empty()) {
    return context.Fail(ExitCode::kBadFeature, "--id must not be empty");
  }
  return InsertAndPrint(context, request);
}

ExitCode RunTableUpdate(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.min = 2})) return *refusal;
  const Result<api::UpdateRequest> update = UpdateRequestOf(context);
  if (!update.ok()) return context.Fail(ExitCode::kBadArguments, update.status().message());
  api::TxnRequest request;
  *request.add_success()->mutable_request_update() = *update;
  const Result<api::TxnResponse> reply = WriteRows(context, request);
  if (!reply.ok()) return context.Fail(reply.status());
  const std::string& row = reply->responses(0).response_update().value();
  const auto json = [&] {
    return JsonObject().Raw("header", JsonOf(reply->header())).Raw("value", row).End() + "\n";
  };
  return context.Print(Show(context.style(), {[&] { return Printable(row) + "\n"; }, json}));
}

ExitCode RunTableVerify(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.max = 1})) return *refusal;
  if (const Status status = context.calls().AwaitLeader(); !status.ok())
    return context.Fail(status);
  api::VerifyTableRequest request;
  request.set_name(context.words()[0]);
  Limits limits{.is_idempotent = true};
  if (!context.flags().IsSet("command-timeout")) limits.timeout_us = 0;  // a table may be large
  const auto reply =
      context.calls().Any<api::VerifyTableResponse>(method::kVerifyTable, request, limits);
  if (!reply.ok()) return context.Fail(reply.status());
  const bool is_sound = reply->problems().empty();
  const auto simple = [&] {
    std::string text;
    for (const std::string& problem : reply->problems()) text += Printable(problem) + "\n";
    return text + std::to_string(reply->rows()) + " rows and " + std::to_string(reply->entries()) +
           " index entries " + (is_sound ? "match" : "do not match") + " at revision " +
           std::to_string(reply->header().revision()) + "\n";
  };
  const ExitCode code =
      context.Print(Show(context.style(), {simple, [&] { return JsonOf(*reply) + "\n"; }}));
  if (is_sound) return code;
  return context.Fail(ExitCode::kError,
                      "the table has problems: correct the rows that do not fit; if an index "
                      "differs, drop it, and create it with --revive");
}

ExitCode RunTableDrop(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.max = 1})) return *refusal;
  const std::vector<api::Index> indexes = IndexesOfFlags(context.flags());
  if (indexes.size() > 1 || (!indexes.empty() && indexes[0].fields().empty())) {
    return context.Fail(ExitCode::kBadArguments,
                        "name the fields of one index, such as --index user,status");
  }
  api::DropTableRequest request;
  request.set_name(context.words()[0]);
  if (!indexes.empty()) *request.mutable_index() = indexes[0];
  return ConfirmAndDrop(context, request, /*must_be_queue=*/false);
}

constexpr Flag kTableCreateFlags[] = {
    {"index", 0, FlagKind::kList, "", "the fields of an index, up to three; may be repeated"},
    {"unique", 0, FlagKind::kList, "", "the fields of a unique index; may be repeated"},
    kReviveFlag,
};
constexpr std::string_view kTableCreateDetails =
    "The rows are the keys that begin with the name and a slash. The command waits until the\n"
    "indexes are complete. If you interrupt it, the cluster goes on building them.\n"
    "\n"
    "Example:\n"
    "  keelctl table create orders --index user --index user,status --unique email\n";
constexpr Flag kTableQueryFlags[] = {
    {"order-by", 0, FlagKind::kText, "",
     "sort by this field, which must follow the = fields in the index"},
    {"reverse", 0, FlagKind::kSwitch, "false", "begin with the last row"},
    {"fields", 0, FlagKind::kList, "", "show only these fields, separated by commas"},
    {"count", 0, FlagKind::kSwitch, "false", "print only the number of rows"},
    kPageLimitFlag,
    kCursorFlag,
};
constexpr std::string_view kTableQueryDetails =
    "Conditions must follow the order of an index: use = for its first fields, and <, <=, > or\n"
    ">= for the field after them. Without a condition, the command lists the rows by their ids.\n"
    "A value is parsed as JSON if possible, and is otherwise a string. To search for a string of\n"
    "digits, put it in double quotes: 'zip=\"10115\"'. The value null finds the rows that lack\n"
    "the field.\n"
    "With -w csv, the command prints all rows for a spreadsheet.\n\n"
    "Example:\n"
    "  keelctl table query orders user=ann 'total>=5' --reverse --limit 20\n";
constexpr Flag kTableInsertFlags[] = {
    kNoteFlag,
    {"id", 0, FlagKind::kText, "", "the row's id (default: the next auto-increment id)"},
};
constexpr Flag kTableUpdateFlags[] = {
    kNoteFlag,
    {"if", 0, FlagKind::kText, "", "fail unless the row has this field=value; may be repeated"},
    {"add", 0, FlagKind::kText, "", "add to a field, as in stock=-1; may be repeated"},
    {"remove", 0, FlagKind::kText, "", "remove this field; may be repeated"},
};
constexpr std::string_view kTableUpdateDetails =
    "The row keeps its other fields. Write values as for `keelctl table query`.\n"
    "\n"
    "Example:\n"
    "  keelctl table update orders 7 status=paid --if status=new\n";
constexpr Flag kTableDropFlags[] = {
    {"index", 0, FlagKind::kList, "", "drop only the index on these fields"},
    {"unique", 0, FlagKind::kList, "", "drop only the unique index on these fields"},
    kDropYesFlag,
};

const Registration kTableCommands(
    heading::kTables, 10,
    {{"table create", "<name> [options]", "Creates a table, or adds indexes to it", RunTableCreate,
      kTableCreateDetails, kTableCreateFlags},
     {"table list", "[name]", "Lists the tables with their indexes", RunTableList},
     {"table query", "<name> [field=value]... [options]", "Finds rows by an index", RunTableQuery,
      kTableQueryDetails, kTableQueryFlags},
     {"table insert", "<name> <JSON object> [options]", "Inserts a row, and prints its id",
      RunTableInsert, "", kTableInsertFlags},
     {"table update", "<name> <id> [field=value]... [options]",
      "Changes some fields of a row, and prints it", RunTableUpdate, kTableUpdateDetails,
      kTableUpdateFlags},
     {"table verify", "<name>", "Compares the indexes with the rows", RunTableVerify},
     {"table drop", "<name> [options]", "Drops a table or one index; the rows stay as keys",
      RunTableDrop, "", kTableDropFlags}},
    "Rows of JSON, with indexes");

}  // namespace
}  // namespace keel::ctl
