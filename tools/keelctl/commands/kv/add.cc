// add: adds a number to a counter.

#include "keel/types.h"
#include "tools/keelctl/calls/transactions.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/output/json.h"

namespace keel::ctl {
namespace {

ExitCode RunAdd(CommandContext& context) {
  const auto add = AddRequestOf(context.flags(), context.words());
  if (!add.ok()) return context.Fail(CodeFor(add.status()), add.status().message());
  if (const Printed format = CheckSimpleOrJson(context.style()); !format.ok()) {
    return context.Print(format);
  }
  api::TxnRequest request;
  *request.add_success()->mutable_request_add() = *add;
  const auto reply = SendTxn(context.calls(), request);
  if (keel::IsOutcomeUnknown(reply.status())) {
    return context.Fail(ExitCode::kError,
                        DescribeFailure(reply.status()) +
                            "; the number may have been added, so check before you repeat this");
  }
  if (!reply.ok()) return context.Fail(reply.status());
  if (reply->responses_size() != 1) return context.Fail(Internal("the reply to the add is empty"));
  const int64_t value = reply->responses(0).response_add().value();
  const auto json = [&] {
    return JsonObject().Raw("header", JsonOf(reply->header())).Number("value", value).End() + "\n";
  };
  return context.Print(Show(
      context.style(), {.simple = [&] { return std::to_string(value) + "\n"; }, .json = json}));
}

constexpr std::string_view kAddDetails =
    "The value is a decimal 64-bit number; a missing key counts as 0. The key keeps its lease or\n"
    "TTL. The command prints the new value, and takes effect once even if a member fails.\n"
    "\n"
    "Example:\n"
    "  keelctl add stock/tea -1 --min 0\n";

const Registration kAddCommand(heading::kKeys, 40,
                               {{"add", "[options] <key> <delta>", "Adds a number to a counter",
                                 RunAdd, kAddDetails, AddFlags()}});

}  // namespace
}  // namespace keel::ctl
