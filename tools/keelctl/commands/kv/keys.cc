// The commands put, get, del and compaction.
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

ExitCode RunPut(Context& context) {
  const auto request = PutRequestOf(context.flags(), context.words(),
                                    [&context] { return context.terminal().ReadAll(); });
  if (!request.ok()) return context.Fail(CodeFor(request.status()), request.status().message());
  const auto answer = context.calls().Any<pb::PutResponse>(method::kPut, *request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintPut(context.style(), *answer));
}

ExitCode RunGet(Context& context) {
  if (context.flags().Switch("tree") || context.flags().IsSet("output")) return RunGetTree(context);
  const auto request = RangeRequestOf(context.flags(), context.words());
  if (!request.ok()) return context.Fail(CodeFor(request.status()), request.status().message());
  const bool simple = context.style().format == Format::kSimple;
  if (request->count_only() && simple) {
    return context.Fail(ExitCode::kBadArguments,
                        "--count-only is only for `--write-out=fields` and `--write-out=json`");
  }
  if (context.flags().Switch("print-value-only")) {
    if (!simple) {
      return context.Fail(ExitCode::kBadArguments,
                          "print-value-only is only for `--write-out=simple`");
    }
    context.style().value_only = true;
  }
  const auto answer = context.calls().Any<pb::RangeResponse>(method::kRange, *request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintGet(context.style(), *answer));
}

ExitCode RunDelete(Context& context) {
  const auto request = DeleteRequestOf(context.flags(), context.words());
  if (!request.ok()) return context.Fail(CodeFor(request.status()), request.status().message());
  const auto answer = context.calls().Any<pb::DeleteRangeResponse>(method::kDelete, *request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintDelete(context.style(), *answer));
}

ExitCode RunCompaction(Context& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "compaction command needs 1 argument");
  }
  const auto revision = ParseInt(context.words()[0], 10);
  if (!revision.ok()) return context.Fail(ExitCode::kError, revision.status().message());
  pb::CompactionRequest request;
  request.set_revision(*revision);
  request.set_physical(context.flags().Switch("physical"));
  const auto answer = context.calls().Any<pb::CompactionResponse>(method::kCompact, request);
  if (!answer.ok()) return context.Fail(answer.status());
  context.Out("compacted revision " + std::to_string(*revision) + "\n");
  return ExitCode::kSuccess;
}

}  // namespace keel::ctl
