// Requests to endpoints that several commands need.
#pragma once

#include <string>
#include <vector>

#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

inline constexpr Flag kClusterFlag = {"cluster", 0, FlagKind::kSwitch, "false",
                                      "use all members of the cluster instead of --endpoints"};
// Returns the addresses in --endpoints or, with --cluster, the client URLs of all members.
[[nodiscard]] Result<std::vector<std::string>> EndpointsOf(CommandContext& context);

// Returns --initial-cluster for a restore, after checking its URLs as keeld does. Without the flag,
// the restored member is the only one.
[[nodiscard]] Result<std::string> InitialClusterOf(CommandContext& context);

// Checks an endpoint with a linearizable read and a request for its alarms.
[[nodiscard]] EndpointHealth HealthOf(Calls& calls, const std::string& endpoint);

// Returns the member list of any member that answers. It works without a majority and may be out of
// date.
[[nodiscard]] Result<etcdserverpb::MemberListResponse> MembersOf(Calls& calls);
// Returns the committed member list. Fails if no majority of the members answers.
[[nodiscard]] Result<etcdserverpb::MemberListResponse> CommittedMembersOf(Calls& calls);

}  // namespace keel::ctl
