// txn: reads the compares, the requests for success and those for failure, one per line, with an
// empty line after each of the three lists.
#include <algorithm>

#include "api/keel/kv.pb.h"
#include "base/text.h"
#include "tools/keelctl/text/txn_language.h"

#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/transactions.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/history/moment.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

const std::string kThreeLists =
    "txn reads the compares, the requests for success and those for failure, and needs an empty "
    "line after each of these lists, even after an empty one";

Result<api::RequestOp> RequestOf(const std::string& line, CommandContext& context) {
  const Status wrong = InvalidArgument("invalid txn request: " + line);
  const auto words = SplitWords(line);
  if (!words.ok()) return words.status();
  if (words->size() < 2) return InvalidArgument("invalid txn compare request: " + line);
  const std::string& name = words->front();
  const auto flags_named = [&]() -> std::span<const Flag> {
    if (name == "put") return PutFlags();
    if (name == "get") return GetFlags();
    if (name == "add") return AddFlags().subspan(1);  // without --note
    return DeleteFlags();
  };
  if (name != "put" && name != "get" && name != "del" && name != "add") return wrong;
  FlagValues flags;
  flags.Declare(flags_named());
  const auto arguments = TakeFlags(std::span(*words).subspan(1), &flags);
  if (!arguments.ok()) return wrong;
  api::RequestOp op;
  if (name == "put") {
    auto put =
        PutRequestOf(flags, arguments->words, [&context] { return context.terminal().ReadAll(); });
    if (!put.ok()) return put.status();
    *op.mutable_request_put() = *std::move(put);
  } else if (name == "get") {
    auto range = RangeRequestOf(flags, arguments->words);
    if (!range.ok()) return range.status();
    KEEL_ASSIGN_OR_RETURN(const int64_t revision, FindRevisionAt(context, flags.Text("rev")));
    range->set_revision(std::max<int64_t>(0, revision));
    range->set_skip_count(context.style().format == Format::kSimple);
    *op.mutable_request_range() = *std::move(range);
  } else if (name == "add") {
    KEEL_ASSIGN_OR_RETURN(*op.mutable_request_add(), AddRequestOf(flags, arguments->words));
  } else {
    auto erase = DeleteRequestOf(flags, arguments->words);
    if (!erase.ok()) return erase.status();
    *op.mutable_request_delete_range() = *std::move(erase);
  }
  return op;
}

// Reads the lines up to the next empty one.
Result<std::vector<std::string>> ReadPart(CommandContext& context, std::string_view prompt) {
  if (context.flags().Switch("interactive")) context.Out(std::string(prompt) + "\n");
  std::vector<std::string> lines;
  while (true) {
    auto line = context.terminal().ReadLine();
    if (!line)
      return InvalidArgument(interrupt::StopRequested() ? "interrupted" : "EOF: " + kThreeLists);
    const std::string_view bare = Trim(*line);
    if (bare.empty()) return lines;
    lines.emplace_back(bare);
  }
}

Status ReadRequests(CommandContext& context, std::string_view prompt,
                    google::protobuf::RepeatedPtrField<api::RequestOp>* ops) {
  const auto lines = ReadPart(context, prompt);
  if (!lines.ok()) return lines.status();
  for (const std::string& line : *lines) {
    auto op = RequestOf(line, context);
    if (!op.ok()) return op.status();
    *ops->Add() = *std::move(op);
  }
  return {};
}

Result<api::TxnRequest> ReadTxn(CommandContext& context) {
  api::TxnRequest request;
  const auto compares = ReadPart(context, "compares:");
  if (!compares.ok()) return compares.status();
  for (const std::string& line : *compares) {
    auto compare = ParseCompare(line);
    if (!compare.ok() && line.find('(') == std::string::npos) context.terminal().Note(kThreeLists);
    if (!compare.ok()) return compare.status();
    // Keel's message has all fields of etcd's.
    if (!request.add_compare()->ParseFromString(compare->SerializeAsString())) {
      return InvalidArgument("malformed comparison: " + line);
    }
  }
  KEEL_RETURN_IF_ERROR(
      ReadRequests(context, "success requests (get, put, del):", request.mutable_success()));
  KEEL_RETURN_IF_ERROR(
      ReadRequests(context, "failure requests (get, put, del):", request.mutable_failure()));
  return request;
}

ExitCode RunTxn(CommandContext& context) {
  const auto request = ReadTxn(context);
  if (!request.ok()) return context.Fail(ExitCode::kInvalidInput, request.status().message());
  const auto answer = SendTxn(context.calls(), *request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintTxn(context.style(), *answer));
}

constexpr Flag kTxnFlags[] = {
    {"interactive", 'i', FlagKind::kSwitch, "false", "prompt for each of the three lists"},
    kNoteFlag,
};
constexpr std::string_view kTxnDetails =
    "Reads three lists from standard input, with one item per line and an empty line after each\n"
    "list: the compares, the requests if all compares hold, and the requests otherwise.\n"
    "\n"
    "  compare   TARGET(\"KEY\") OP \"VALUE\": TARGET is ver, create, mod, val or lease, and OP is "
    "one\n"
    "            of = != < >\n"
    "  request   put, get, del or add with their flags, as on the command line\n"
    "\n"
    "Example:\n"
    "  keelctl txn <<'TXN'\n"
    "  mod(\"key1\") > \"0\"\n"
    "\n"
    "  put key1 \"overwrote-key1\"\n"
    "\n"
    "  put key1 \"created-key1\"\n"
    "\n"
    "  TXN\n";

const Registration kTxnCommand(heading::kKeys, 60,
                               {{"txn", "[options]",
                                 "Runs a transaction that is read from standard input", RunTxn,
                                 kTxnDetails, kTxnFlags}});

}  // namespace
}  // namespace keel::ctl
