// table get and table delete: read and delete one row by its id.
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/commands/table/common.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

std::string RowKeyOf(const CommandContext& context) {
  return context.words()[0] + "/" + EncodeRowId(context.words()[1]);
}

ExitCode FailForMissingRow(const CommandContext& context) {
  return context.Fail(ExitCode::kError, "there is no row " + Quote(context.words()[1]) + " in " +
                                            Quote(context.words()[0]) +
                                            ": keelctl table query lists the ids");
}

ExitCode RunTableGet(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.min = 2, .max = 2})) return *refusal;
  pb::RangeRequest request;
  request.set_key(RowKeyOf(context));
  const auto reply = context.calls().Any<pb::RangeResponse>(method::kRange, request);
  if (!reply.ok()) return context.Fail(reply.status());
  if (reply->kvs().empty()) return FailForMissingRow(context);
  const TableRow row = ParseTableRow(context.words()[0], reply->kvs(0));
  const auto simple = [&] { return Printable(document::ToJson(row.value)) + "\n"; };
  return context.Print(Show(context.style(), {simple, [&] { return RowJson(row) + "\n"; }}));
}

ExitCode RunTableDelete(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.min = 2, .max = 2})) return *refusal;
  api::TxnRequest request;
  request.add_success()->mutable_request_delete_range()->set_key(RowKeyOf(context));
  const Result<api::TxnResponse> reply = WriteRows(context, request);
  if (!reply.ok()) return context.Fail(reply.status());
  if (reply->responses(0).response_delete_range().deleted() == 0) return FailForMissingRow(context);
  const auto json = [&] {
    return JsonObject().Raw("header", JsonOf(reply->header())).End() + "\n";
  };
  return context.Print(Show(context.style(), {[] { return std::string("OK\n"); }, json}));
}

constexpr Flag kTableDeleteFlags[] = {kNoteFlag};

const Registration kRowCommands(heading::kTables, 11,
                                {{"table get", "<name> <id>", "Prints one row", RunTableGet},
                                 {"table delete", "<name> <id> [options]",
                                  "Deletes one row, or a task of a queue", RunTableDelete, "",
                                  kTableDeleteFlags}});

}  // namespace
}  // namespace keel::ctl
