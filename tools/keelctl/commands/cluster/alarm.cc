// alarm list, disarm.
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {
namespace {

ExitCode RunAlarmList(CommandContext& context) {
  const auto answer = context.calls().Any<pb::AlarmResponse>(method::kAlarm, pb::AlarmRequest());
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintAlarms(context.style(), *answer));
}

ExitCode RunAlarmDisarm(CommandContext& context) {
  const auto raised = context.calls().Any<pb::AlarmResponse>(method::kAlarm, pb::AlarmRequest());
  if (!raised.ok()) return context.Fail(raised.status());
  pb::AlarmResponse all;
  for (const pb::AlarmMember& alarm : raised->alarms()) {
    pb::AlarmRequest request;
    request.set_action(pb::AlarmRequest::DEACTIVATE);
    request.set_memberid(alarm.memberid());
    request.set_alarm(alarm.alarm());
    const auto answer = context.calls().Any<pb::AlarmResponse>(method::kAlarm, request);
    if (!answer.ok()) return context.Fail(answer.status());
    all.mutable_alarms()->MergeFrom(answer->alarms());
  }
  return context.Print(PrintAlarms(context.style(), all));
}

const Registration kAlarmCommands(heading::kMembers, 70,
                                  {{"alarm list", "", "Lists all alarms", RunAlarmList},
                                   {"alarm disarm", "", "Clears all alarms", RunAlarmDisarm}},
                                  "The alarms NOSPACE and CORRUPT");

}  // namespace
}  // namespace keel::ctl
