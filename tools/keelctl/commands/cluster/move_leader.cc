// move-leader: transfers the leadership to another member.
#include <string>
#include <vector>

#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/cluster/member_name.h"

namespace keel::ctl {
namespace {

struct LeaderEndpoint {
  std::string endpoint;
  uint64_t id = 0;
};

// Only the leader takes the request. The given endpoints come first, because the addresses that the
// members advertise may not be reachable from here.
Result<LeaderEndpoint> FindLeaderEndpoint(CommandContext& context,
                                          const pb::MemberListResponse& list) {
  std::vector<std::string> endpoints = context.endpoints();
  uint64_t named = 0;
  Status failure = Unavailable("etcdserver: no leader");
  for (size_t i = 0; i < endpoints.size(); ++i) {
    const auto status =
        context.calls().At<pb::StatusResponse>(endpoints[i], method::kStatus, pb::StatusRequest());
    if (!status.ok()) {
      failure = status.status();
      continue;
    }
    if (status->header().cluster_id() != list.header().cluster_id()) continue;
    if (status->header().member_id() == status->leader()) {
      return LeaderEndpoint{.endpoint = endpoints[i], .id = status->leader()};
    }
    if (named != 0) continue;
    named = status->leader();
    for (const pb::Member& member : list.members()) {
      if (member.id() != named) continue;
      endpoints.insert(endpoints.end(), member.clienturls().begin(), member.clienturls().end());
    }
  }
  return failure;
}

ExitCode RunMoveLeader(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "give the name or the ID of the new leader");
  }
  const auto list =
      context.calls().Any<pb::MemberListResponse>(method::kMemberList, pb::MemberListRequest());
  if (!list.ok()) return context.Fail(list.status());
  const auto target = FindMemberId(*list, context.words()[0]);
  if (!target.ok()) return context.Fail(ExitCode::kBadArguments, target.status().message());
  const auto leader = FindLeaderEndpoint(context, *list);
  if (!leader.ok()) return context.Fail(leader.status());
  pb::MoveLeaderRequest request;
  request.set_targetid(*target);
  const auto answer =
      context.calls().At<pb::MoveLeaderResponse>(leader->endpoint, method::kMoveLeader, request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintMoveLeader(context.style(), leader->id, *target, *answer));
}

const Registration kMoveLeaderCommand(heading::kMembers, 40,
                                      {{"move-leader", "<member's name or ID>",
                                        "Transfers the leadership to another member",
                                        RunMoveLeader}});

}  // namespace
}  // namespace keel::ctl
