// put: writes a key.

#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/calls/transactions.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/requests.h"

namespace keel::ctl {
namespace {

Result<pb::PutResponse> SendPut(Calls& calls, const api::PutRequest& put) {
  if (put.ttl_ms() == 0) return calls.Any<pb::PutResponse>(method::kPut, put);
  api::TxnRequest request;
  *request.add_success()->mutable_request_put() = put;
  KEEL_ASSIGN_OR_RETURN(const api::TxnResponse reply, SendTxn(calls, request));
  if (reply.responses_size() != 1) return Internal("the reply to the put is empty");
  pb::PutResponse answer = reply.responses(0).response_put();
  *answer.mutable_header() = reply.header();
  return answer;
}

ExitCode RunPut(CommandContext& context) {
  const auto request = PutRequestOf(context.flags(), context.words(),
                                    [&context] { return context.terminal().ReadAll(); });
  if (!request.ok()) return context.Fail(CodeFor(request.status()), request.status().message());
  const auto answer = SendPut(context.calls(), *request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintPut(context.style(), *answer));
}

constexpr std::string_view kPutDetails =
    "Put a value with spaces in quotes.\n"
    "A text that begins with '-' looks like a flag: write `keelctl put -- <key> <value>`.\n"
    "If the value is missing, it is read from standard input (unless --ignore-value is set).\n"
    "A put without --ttl or --ignore-lease removes the key's TTL.\n";

const Registration kPutCommand(heading::kKeys, 10,
                               {{"put",
                                 "[options] <key> <value> (<value> can also be given from stdin)",
                                 "Puts a key", RunPut, kPutDetails, PutFlags()}});

}  // namespace
}  // namespace keel::ctl
