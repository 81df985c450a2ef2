#include "tools/keelctl/commands/cluster/clocks.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <string>

#include "base/text.h"
#include "base/timestamp.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// The operator's machine need not be as exact as the members.
constexpr double kClusterTimeOffSecondsMax = 60;
constexpr double kJumpReportedSeconds = 3'600;

// Compares each clock with the median, which the leader uses for the timestamps of writes.
void CompareMemberClocks(const Survey& survey, const Thresholds& thresholds,
                         std::vector<Finding>* findings) {
  std::vector<const SurveyedMember*> with_clock;
  for (const SurveyedMember& each : survey.members) {
    if (each.clock_ahead_seconds) with_clock.push_back(&each);
  }
  if (with_clock.size() < 2) return;
  std::ranges::sort(with_clock, {},
                    [](const SurveyedMember* member) { return *member->clock_ahead_seconds; });
  const SurveyedMember& median = *with_clock[(with_clock.size() - 1) / 2];
  for (const SurveyedMember* each : with_clock) {
    const double ahead = *each->clock_ahead_seconds - *median.clock_ahead_seconds;
    const double apart = std::abs(ahead) - each->clock_error_seconds - median.clock_error_seconds;
    if (each == &median || apart < thresholds.clock_apart_seconds) continue;
    findings->push_back(
        {.severity = Finding::Severity::kWarning,
         .name = "clocks-apart",
         .what = "the clock of member " + each->name() + " is at least " + Fixed(apart, 1) + " s " +
                 (ahead > 0 ? "ahead of " : "behind ") +
                 (with_clock.size() > 2 ? "most members' clocks" : "that of " + median.name()),
         .meaning = "certificates depend on it, and if half of the clocks are wrong, "
                    "the timestamps of writes do too; leases do not. After a restart of all "
                    "members, writes with a TTL may be refused while a voter is missing",
         .advice = "run a time service such as chrony or systemd-timesyncd on every member"});
  }
}

void CheckClusterTime(const SurveyedMember& leader, std::vector<Finding>* findings) {
  const auto now = leader.metrics.Find("keel_cluster_time_seconds");
  if (!now.has_value() || !leader.clock_ahead_seconds.has_value()) return;
  const double ahead =
      *now - leader.metrics.ValueOr("keel_clock_seconds", 0) + *leader.clock_ahead_seconds;
  if (std::abs(ahead) - leader.clock_error_seconds > kClusterTimeOffSecondsMax) {
    findings->push_back(
        {.severity = Finding::Severity::kWarning,
         .name = "cluster-time-off",
         .what = "the cluster's time is " + Fixed(std::abs(ahead), 0) + " s " +
                 (ahead > 0 ? "ahead of" : "behind") + " this machine's clock",
         .meaning = "if this machine is right, new writes get wrong timestamps and deadlines",
         .advice =
             "correct the wrong clocks; the cluster's time follows a majority of the members"});
  }
  const double jump = leader.metrics.ValueOr("keel_clock_jump_seconds", 0);
  const double jumped_to = leader.metrics.ValueOr("keel_clock_jump_time_seconds", 0);
  if (jump == 0 || *now - jumped_to > kJumpReportedSeconds) return;
  findings->push_back(
      {.severity = Finding::Severity::kWarning,
       .name = "clock-jumped",
       .what = std::string("the cluster's time jumped ") + (jump > 0 ? "forward" : "back") +
               " by " + Fixed(std::abs(jump), 0) + " s, to " +
               FormatTimestamp(static_cast<uint64_t>(jumped_to * 1'000)),
       .meaning = std::string("keys that had a TTL then expire that much ") +
                  (jump > 0 ? "earlier" : "later") +
                  ", and restore and undo refuse the times that the jump has made ambiguous",
       .advice = "the members log every jump as event=clock_jumped; see \"A wrong clock\" in "
                 "docs/reference/recovery.md. This warning ends an hour after the last jump"});
}

}  // namespace

void DiagnoseClocks(const Survey& survey, const Thresholds& thresholds,
                    std::vector<Finding>* findings) {
  CompareMemberClocks(survey, thresholds, findings);
  if (const SurveyedMember* leader = survey.leader()) CheckClusterTime(*leader, findings);
}

}  // namespace keel::ctl
