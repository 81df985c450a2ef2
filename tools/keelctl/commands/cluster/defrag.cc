// defrag: frees the disk space of members.

#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/endpoints.h"

namespace keel::ctl {
namespace {

ExitCode RunDefrag(CommandContext& context) {
  if (!context.flags().Text("data-dir").empty()) {
    return context.Fail(
        ExitCode::kBadFeature,
        "--data-dir is not supported: defragment the member while it runs, without this flag");
  }
  const auto endpoints = EndpointsOf(context);
  if (!endpoints.ok()) return context.Fail(endpoints.status());
  bool failed = false;
  for (const std::string& endpoint : *endpoints) {
    const auto answer = context.calls().At<pb::DefragmentResponse>(endpoint, method::kDefragment,
                                                                   pb::DefragmentRequest());
    if (answer.ok()) {
      context.Out("Finished defragmenting etcd member[" + endpoint + "]\n");
      continue;
    }
    failed = true;
    context.terminal().Note("Failed to defragment etcd member[" + endpoint + "] (" +
                            DescribeFailure(answer.status()) + ")");
  }
  return failed ? ExitCode::kError : ExitCode::kSuccess;
}

constexpr Flag kDefragFlags[] = {
    kClusterFlag,
    {"data-dir", 0, FlagKind::kText, "", "not supported; exists only because etcdctl has it"},
};

const Registration kDefragCommand(heading::kMembers, 80,
                                  {{"defrag", "",
                                    "Defragments the storage of members to free disk space",
                                    RunDefrag, "", kDefragFlags}});

}  // namespace
}  // namespace keel::ctl
