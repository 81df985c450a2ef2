// compaction: deletes the history before a revision.

#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/history/moment.h"

namespace keel::ctl {
namespace {

ExitCode RunCompaction(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "compaction command needs 1 argument");
  }
  const auto revision = FindRevisionAt(context, context.words()[0]);
  if (!revision.ok()) return context.Fail(revision.status());
  pb::CompactionRequest request;
  request.set_revision(*revision);
  request.set_physical(context.flags().Switch("physical"));
  const auto answer = context.calls().Any<pb::CompactionResponse>(method::kCompact, request);
  if (!answer.ok()) return context.Fail(answer.status());
  context.Out("compacted revision " + std::to_string(*revision) + "\n");
  return ExitCode::kSuccess;
}

constexpr Flag kCompactionFlags[] = {{"physical", 0, FlagKind::kSwitch, "false",
                                      "wait until the old revisions are deleted from disk"}};

const Registration kCompactionCommand(heading::kHistory, 40,
                                      {{"compaction", "[options] <revision or moment>",
                                        "Deletes the history before a revision or time",
                                        RunCompaction, kMomentDetails, kCompactionFlags}});

}  // namespace
}  // namespace keel::ctl
