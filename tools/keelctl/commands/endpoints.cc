#include "tools/keelctl/commands/endpoints.h"

#include <chrono>

#include "net/io/url.h"
#include "server/backup/restore/initial_cluster.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

std::string AlarmNames(const pb::AlarmResponse& alarms) {
  std::string out = "Active Alarm(s): ";
  for (const pb::AlarmMember& alarm : alarms.alarms()) {
    const bool known = alarm.alarm() == pb::NOSPACE || alarm.alarm() == pb::CORRUPT;
    out += (known ? pb::AlarmType_Name(alarm.alarm()) : "UNKNOWN") + " ";
  }
  return out;
}

}  // namespace

Result<std::string> InitialClusterOf(CommandContext& context) {
  const auto& flags = context.flags();
  std::string text = flags.Text("initial-cluster");
  if (text.empty()) text = flags.Text("name") + "=" + flags.Text("initial-advertise-peer-urls");
  KEEL_ASSIGN_OR_RETURN(const auto members, restore::ParseInitialCluster(text));
  for (const auto& member : members) {
    for (const std::string& url : member.peer_urls) {
      KEEL_RETURN_IF_ERROR(net::ParseUrl(url).status().WithContext("--initial-cluster"));
    }
  }
  return text;
}

Result<pb::MemberListResponse> MembersOf(Calls& calls) {
  return calls.Any<pb::MemberListResponse>(method::kMemberList, pb::MemberListRequest());
}

Result<pb::MemberListResponse> CommittedMembersOf(Calls& calls) {
  // etcd 3.4 ignores `linearizable` in this request, so a read has to prove the majority.
  pb::RangeRequest read;
  read.set_key("health");
  const auto answer = calls.Any<pb::RangeResponse>(method::kRange, read);
  if (!answer.ok() && answer.status().code() != Code::kPermissionDenied) return answer.status();
  pb::MemberListRequest request;
  request.set_linearizable(true);
  return calls.Any<pb::MemberListResponse>(method::kMemberList, request);
}

Result<std::vector<std::string>> EndpointsOf(CommandContext& context) {
  if (!context.flags().Switch("cluster")) return context.endpoints();
  const auto members = MembersOf(context.calls());
  if (!members.ok()) {
    return Status(members.status().code(),
                  "failed to fetch endpoints from etcd cluster member list: " +
                      DescribeFailure(members.status()));
  }
  std::vector<std::string> endpoints;
  for (const pb::Member& member : members->members()) {
    endpoints.insert(endpoints.end(), member.clienturls().begin(), member.clienturls().end());
  }
  return endpoints;
}

EndpointHealth HealthOf(Calls& calls, const std::string& endpoint) {
  EndpointHealth health{.endpoint = endpoint};
  const auto began = std::chrono::steady_clock::now();
  pb::RangeRequest read;
  read.set_key("health");
  const auto answer = calls.At<pb::RangeResponse>(endpoint, method::kRange, read);
  const auto took = std::chrono::steady_clock::now() - began;
  health.took = FormatDuration(
      static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::nanoseconds>(took).count()));
  // If the user may not read this key, the cluster has still answered.
  if (!answer.ok() && answer.status().code() != Code::kPermissionDenied) {
    health.error = DescribeFailure(answer.status());
    return health;
  }
  const auto alarms = calls.At<pb::AlarmResponse>(endpoint, method::kAlarm, pb::AlarmRequest());
  if (!alarms.ok()) {
    health.error = "Unable to fetch the alarm list";
  } else if (!alarms->alarms().empty()) {
    health.error = AlarmNames(*alarms);
  }
  health.healthy = health.error.empty();
  return health;
}

}  // namespace keel::ctl
