// del: deletes keys.

#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/commands/table/common.h"

namespace keel::ctl {
namespace {

ExitCode RunDelete(CommandContext& context) {
  const auto request = DeleteRequestOf(context.flags(), context.words());
  if (!request.ok()) return context.Fail(CodeFor(request.status()), request.status().message());
  const auto answer = context.calls().Any<pb::DeleteRangeResponse>(method::kDelete, *request);
  if (!answer.ok()) return context.Fail(answer.status());
  if (request->range_end().empty() && answer->deleted() == 0) HintAtRow(context, request->key());
  return context.Print(PrintDelete(context.style(), *answer));
}

const Registration kDelCommand(heading::kKeys, 30,
                               {{"del", "[options] <key> [range_end]",
                                 "Deletes a key or a range of keys", RunDelete, "",
                                 DeleteFlags()}});

}  // namespace
}  // namespace keel::ctl
