#include "tools/keelctl/commands/table/common.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "api/errors/list.h"
#include "base/text.h"
#include "keel/table_row.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/calls/transactions.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

constexpr std::chrono::milliseconds kIndexPollInterval(200);
constexpr size_t kCellBytesMax = 60;  // on a terminal

// Lists the table again until none of its indexes is being built.
Result<api::TablesResponse> AwaitIndexes(CommandContext& context, const std::string& name) {
  Progress progress(&context.terminal(), {.what = "indexed", .write = HumanCount});
  while (true) {
    KEEL_ASSIGN_OR_RETURN(api::TablesResponse reply, ListTables(context, name));
    const api::Table& table = reply.tables(0);
    const auto building =
        std::ranges::find(table.indexes(), api::Index::BUILDING, &api::Index::state);
    if (building == table.indexes().end()) return reply;
    progress.SetTotal(static_cast<uint64_t>(table.rows()));
    progress.Update(static_cast<uint64_t>(std::min(building->rows_done(), table.rows())));
    interrupt::SleepUntil(std::chrono::steady_clock::now() + kIndexPollInterval);
  }
}

// Prints the rows as they arrive, so that any number of them fits.
ExitCode PrintQueryAsJson(CommandContext& context, api::QueryRequest query) {
  std::string text = R"({"rows":[)";
  std::string cursor;
  const char* separator = "";
  const Status status = WalkQuery(context, &query, [&](const api::QueryResponse& page) {
    for (const mvccpb::KeyValue& kv : page.rows())
      text += std::exchange(separator, ",") + RowJson(ParseTableRow(query.table(), kv));
    context.Out(std::exchange(text, ""));
    cursor = page.cursor();
    return Status();
  });
  if (!status.ok()) return context.Fail(status);
  return context.Print(R"(],"cursor":)" + JsonString(cursor) + "}\n");
}

ExitCode NoteNextPage(CommandContext& context, const std::string& cursor) {
  if (!cursor.empty()) context.terminal().Note("For the next page, add --cursor " + cursor);
  return ExitCode::kSuccess;
}

}  // namespace

std::optional<ExitCode> RefuseUsage(CommandContext& context, WordCount count, bool allows_csv) {
  const std::vector<std::string>& words = context.words();
  if (words.size() < count.min || words.size() > count.max ||
      (!words.empty() && words[0].empty())) {
    return context.Fail(ExitCode::kBadArguments, "wrong arguments: want keelctl " +
                                                     std::string(context.command().name) + " " +
                                                     std::string(context.command().usage));
  }
  if (!std::ranges::all_of(words, IsUtf8)) {
    return context.Fail(ExitCode::kBadArguments, "the arguments must be UTF-8 text");
  }
  if (allows_csv && context.style().format == Format::kCsv) return std::nullopt;
  const Printed format = CheckSimpleOrJson(context.style());
  if (!format.ok()) return context.Print(format);
  return std::nullopt;
}

std::string WordToJson(const std::string& word) {
  return document::ParseJson(word).ok() ? word : document::ToJson(document::Value::String(word));
}

std::string FormatCell(const Terminal& terminal, const document::Value* value) {
  if (value == nullptr) return "";
  const std::string json = document::ToJson(*value);
  const bool is_bare = value->kind == document::Value::Kind::kString && !value->text.empty() &&
                       WordToJson(value->text) == json;
  std::string cell = Printable(is_bare ? value->text : json);
  if (!terminal.is_terminal() || cell.size() <= kCellBytesMax) return cell;
  cell.resize(kCellBytesMax);
  while (!IsUtf8(cell)) cell.pop_back();
  return cell + "...";
}

Result<api::TablesResponse> ListTables(CommandContext& context, const std::string& name) {
  api::ListTablesRequest request;
  request.set_name(name);
  auto reply = context.calls().Any<api::TablesResponse>(method::kListTables, request,
                                                        {.is_idempotent = true});
  if (reply.ok() && !name.empty() && reply->tables().empty()) {
    return Internal("the reply lacks the table");
  }
  return reply;
}

std::string DescribeIndex(const api::Index& index) {
  return (index.unique() ? "unique " : "") + Printable(Join(index.fields(), ","));
}

ExitCode CreateAndWait(CommandContext& context, const api::CreateTableRequest& request,
                       TablesPrinter print) {
  const auto created = context.calls().Any<api::TablesResponse>(method::kCreateTable, request,
                                                                {.is_idempotent = true});
  if (!created.ok()) return context.Fail(created.status());
  const Result<api::TablesResponse> reply = AwaitIndexes(context, request.name());
  if (!reply.ok()) {
    const ExitCode code = context.Fail(reply.status());
    context.terminal().Note("the cluster goes on building the indexes: see keelctl table list");
    return code;
  }
  ExitCode code = ExitCode::kSuccess;
  for (const api::Index& index : reply->tables(0).indexes()) {
    const std::string name = DescribeIndex(index);
    const bool is_wanted =
        request.has_queue() || std::ranges::count(request.indexes(), name, DescribeIndex) > 0;
    if (index.state() != api::Index::FAILED || !is_wanted) continue;
    code = context.Fail(ExitCode::kError,
                        "the index " + Quote(name) + " has failed: " + Printable(index.failure()) +
                            "; correct the rows, and run this command with --revive");
  }
  for (const api::Index& index : request.indexes()) {
    const std::string name = DescribeIndex(index);
    if (std::ranges::count(reply->tables(0).indexes(), name, DescribeIndex) > 0) continue;
    context.terminal().Note("The index " + Quote(name) +
                            " was dropped. To build it again, add --revive.");
  }
  return code == ExitCode::kSuccess ? print(context, *reply) : code;
}

ExitCode ConfirmAndDrop(CommandContext& context, const api::DropTableRequest& request,
                        bool must_be_queue) {
  const Result<api::TablesResponse> listed = ListTables(context, request.name());
  if (!listed.ok()) return context.Fail(listed.status());
  const api::Table& table = listed->tables(0);
  if (must_be_queue && !table.has_queue()) {
    return context.Fail(ExitCode::kError, table.name() + " is not a queue: use keelctl table drop");
  }
  std::string what = (table.has_queue() ? "the queue " : "the table ") + table.name();
  if (request.has_index())
    what = "the index " + Quote(DescribeIndex(request.index())) + " of " + what;
  if (!context.flags().Switch("yes")) {
    const ExitCode answer = Confirm(context, "Drop " + what + "? Programs that need it will fail.");
    if (answer != ExitCode::kSuccess) return answer;
  }
  const auto reply = context.calls().Any<api::TablesResponse>(method::kDropTable, request);
  if (!reply.ok()) return context.Fail(reply.status());
  std::string text = "Dropped " + what + ".\n";
  if (!request.has_index() && table.rows() > 0) {
    text += "Its keys stay. To delete them, run: keelctl del --prefix " + table.name() + "/\n";
  }
  return context.Print(Show(context.style(), {.simple = [&] { return text; },
                                              .json = [&] { return JsonOf(*reply) + "\n"; }}));
}

std::optional<int64_t> ParseRowNumber(std::string_view id) {
  const Result<int64_t> number = ParseInt(id, 10);
  if (!number.ok() || *number < 0 || std::to_string(*number) != id) return std::nullopt;
  return *number;
}

std::string EncodeRowId(const std::string& id) { return RowId(id).key_part(); }

void HintAtRow(CommandContext& context, const std::string& key) {
  const size_t slash = key.rfind('/');
  if (slash == std::string::npos) return;
  const std::string table = key.substr(0, slash);
  const std::string id = key.substr(slash + 1);
  if (!ParseRowNumber(id).has_value()) return;
  pb::RangeRequest request;
  request.set_key(table + "/" + EncodeRowId(id));
  const std::string_view command = context.command().name;
  if (command != "get" && command != "del") {  // the row may be gone
    return context.terminal().Note("If " + Quote(table) + " is a table, name the row by its key " +
                                   Quote(request.key()) + ".");
  }
  request.set_keys_only(true);
  request.set_serializable(true);  // a hint must not wait for a leader
  const auto reply = context.calls().Any<pb::RangeResponse>(method::kRange, request);
  if (!reply.ok() || reply->kvs().empty()) return;
  const std::string verb = command == "del" ? "delete" : "get";
  context.terminal().Note("There is no key " + Quote(key) + ", but a row " + Quote(request.key()) +
                          ". Use: keelctl table " + verb + " " + Printable(table) + " " + id);
}

TableRow ParseTableRow(const std::string& table, const mvccpb::KeyValue& kv) {
  const std::string id = internal::KeyPartToId(kv.key().substr(table.size() + 1));
  return {.id = ParseRowNumber(id).has_value() ? document::Value::Number(id)
                                               : document::Value::String(id),
          .value = document::ParseJson(kv.value(), {.values_max = kv.value().size()})
                       .value_or(document::Value::String(kv.value()))};
}

std::string RowJson(const TableRow& row) {
  const auto to_json = [](const document::Value& value) {
    // Unlike ToJson(), JsonString() takes bytes that are not UTF-8.
    return value.kind == document::Value::Kind::kString ? JsonString(value.text)
                                                        : document::ToJson(value);
  };
  return JsonObject().Raw("id", to_json(row.id)).Raw("value", to_json(row.value)).End();
}

std::set<std::string> ListFields(const RowPage& page) {
  std::set<std::string> fields;
  for (const TableRow& row : page.rows) {
    for (const document::Member& member : row.value.members) fields.insert(member.name);
  }
  return fields;
}

Status WalkQuery(CommandContext& context, api::QueryRequest* query,
                 const std::function<Status(const api::QueryResponse&)>& take) {
  api::TxnRequest request;
  api::QueryRequest& page = *request.add_success()->mutable_request_query();
  page = *query;
  if (query->limit() <= 0) page.set_limit(-1);  // the server ends each page
  Limits limits{.is_read = true};
  while (true) {
    if (page.revision() != 0 && !context.flags().IsSet("command-timeout"))
      limits.timeout_us = kBulkTimeoutUs;
    const auto reply = context.calls().Any<api::TxnResponse>(method::kKeelTxn, request, limits);
    if (HasReason(reply.status(), ApiError::kCompacted)) {
      return reply.status().WithMessage(
          "revision " + std::to_string(page.revision()) +
          " was compacted before all its rows were read: start again at a newer revision, and "
          "keep more history if this happens again");
    }
    KEEL_RETURN_IF_ERROR(reply.status());
    if (reply->responses_size() != 1) return Internal("the reply to the query is empty");
    if (query->revision() == 0) query->set_revision(reply->header().revision());
    const api::QueryResponse& found = reply->responses(0).response_query();
    KEEL_RETURN_IF_ERROR(take(found));
    if (query->limit() > 0 || found.cursor().empty()) return {};
    page.set_revision(query->revision());
    page.set_cursor(found.cursor());
  }
}

Status AddFieldsOfFlag(const FlagValues& flags, api::QueryRequest* query) {
  for (const std::string& list : flags.All("fields")) {
    if (!IsUtf8(list)) return InvalidArgument("--fields must be UTF-8 text");
    for (const std::string& field : SplitList(list)) query->add_fields(field);
  }
  return {};
}

Result<WrittenRows> WriteRowFile(CommandContext& context, api::QueryRequest query,
                                 RowFormatter::Options options, int descriptor) {
  options.table = query.table();
  options.fields.assign(query.fields().begin(), query.fields().end());
  RowFormatter formatter(std::move(options));
  uint64_t total = 0;
  std::optional<Progress> progress;
  progress.emplace(&context.terminal(), Progress::Options{"examined", HumanCount});
  const auto survey = [&](const api::QueryResponse& page) {
    for (const mvccpb::KeyValue& row : page.rows()) KEEL_RETURN_IF_ERROR(formatter.Survey(row));
    total += static_cast<uint64_t>(page.rows_size());
    progress->Update(total);
    return Status();
  };
  KEEL_RETURN_IF_ERROR(WalkQuery(context, &query, survey));
  progress.emplace(&context.terminal(), Progress::Options{"exported", HumanCount, total});
  WrittenRows written{.revision = query.revision()};
  std::string text = formatter.Begin();
  const auto append = [&](const api::QueryResponse& page) {
    for (const mvccpb::KeyValue& row : page.rows())
      KEEL_RETURN_IF_ERROR(formatter.Append(row, &text));
    written.rows += static_cast<uint64_t>(page.rows_size());
    written.cursor = page.cursor();
    if (isatty(descriptor) != 1) progress->Update(written.rows);
    return WriteWhole(descriptor, std::exchange(text, ""));
  };
  KEEL_RETURN_IF_ERROR(WalkQuery(context, &query, append));
  return written;
}

Result<RowPage> QueryRows(CommandContext& context, api::QueryRequest query) {
  RowPage all;
  KEEL_RETURN_IF_ERROR(WalkQuery(context, &query, [&](const api::QueryResponse& page) {
    for (const mvccpb::KeyValue& kv : page.rows())
      all.rows.push_back(ParseTableRow(query.table(), kv));
    all.cursor = page.cursor();
    all.count = page.count();
    return Status();
  }));
  return all;
}

ExitCode PrintQuery(CommandContext& context, api::QueryRequest query,
                    Table (*to_columns)(const Terminal&, const RowPage&)) {
  const FlagValues& flags = context.flags();
  if (!IsUtf8(flags.Text("cursor"))) {
    return context.Fail(ExitCode::kBadFeature, "invalid --cursor: use that of the previous page");
  }
  query.set_cursor(flags.Text("cursor"));
  const bool is_csv = context.style().format == Format::kCsv;
  if (flags.IsSet("limit") || !(query.count_only() || is_csv))
    query.set_limit(flags.Integer("limit"));
  const bool is_json = context.style().format == Format::kJson;
  if (is_json && !query.count_only()) return PrintQueryAsJson(context, query);
  if (is_csv && !query.count_only()) {
    const Result<WrittenRows> written =
        WriteRowFile(context, query, {.id_column = "ID", .is_for_import = false}, STDOUT_FILENO);
    return written.ok() ? NoteNextPage(context, written->cursor) : context.Fail(written.status());
  }
  const Result<RowPage> page = QueryRows(context, query);
  if (!page.ok()) return context.Fail(page.status());
  if (query.count_only()) {
    const std::string json = JsonObject().Number("count", page->count).End();
    return context.Print((is_json ? json : std::to_string(page->count)) + "\n");
  }
  if (page->rows.empty()) {
    context.terminal().Note("Nothing was found.");
    return ExitCode::kSuccess;
  }
  context.Out(to_columns(context.terminal(), *page).DrawPlain());
  return NoteNextPage(context, page->cursor);
}

Result<api::TxnResponse> WriteRows(CommandContext& context, const api::TxnRequest& request) {
  Result<api::TxnResponse> reply = SendTxn(context.calls(), request);
  if (keel::IsOutcomeUnknown(reply.status())) {
    return Unavailable(DescribeFailure(reply.status()) +
                       "; the write may have taken effect, so check before you repeat it");
  }
  if (reply.ok() && reply->responses_size() != request.success_size()) {
    return Internal("the reply to the write is incomplete");
  }
  return reply;
}

ExitCode InsertAndPrint(CommandContext& context, const api::TxnRequest& request) {
  const Result<api::TxnResponse> reply = WriteRows(context, request);
  if (!reply.ok()) return context.Fail(reply.status());
  const api::InsertResponse& inserted = reply->responses(0).response_insert();
  const auto simple = [&] {
    return (inserted.number() == 0 ? "OK" : std::to_string(inserted.number())) + "\n";
  };
  const auto json = [&] {
    return JsonObject().Raw("header", JsonOf(reply->header())).Fields(inserted).End() + "\n";
  };
  return context.Print(Show(context.style(), {.simple = simple, .json = json}));
}

}  // namespace keel::ctl
