#include "tools/keelctl/commands/cluster/space.h"

#include <string>

#include "base/text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {

Finding DiagnoseAwaitedData(const Survey& survey) {
  std::vector<std::string> names;
  for (const SurveyedMember& each : survey.members) {
    if (!each.member.islearner() && survey.IsUp(each) && survey.LacksData(each))
      names.push_back(each.name());
  }
  return {.name = "majority-lacks-data",
          .what = "there is no majority without " + Join(names, ", ") +
                  ", where the leader's data has not arrived yet or has no room",
          .meaning = "writes wait for that data, and so may reads that must be current",
          .advice =
              "wait, and remove no member: the leader sends a snapshot, which takes minutes for "
              "several gigabytes, and the member drops its stale store to make room. If a disk "
              "stays full, free space there. Starting a member that is down ends the wait too"};
}

std::vector<Finding> DiagnoseSpace(const Survey& survey) {
  std::vector<Finding> findings;
  for (const SurveyedMember& each : survey.members) {
    const double free_bytes = each.metrics.ValueOr("keel_disk_available_bytes", 0);
    const double reserve_bytes = each.metrics.ValueOr("keel_disk_available_bytes_min", 0);
    const bool is_full = each.metrics.ValueOr("keel_disk_full", 0) != 0;
    if (is_full && free_bytes >= 1.25 * reserve_bytes) {
      findings.push_back(
          {.name = "disk-full",
           .what = "member " + each.name() + " has " + HumanEstimate(free_bytes) +
                   " of free disk space, which is too little for the data that it lacks",
           .meaning = "it takes no writes and does not help to commit, as if it were down",
           .advice = "it drops its stale store by itself if the leader's store then fits; "
                     "otherwise free space on its disk"});
    } else if (is_full || free_bytes < reserve_bytes) {
      findings.push_back(
          {.severity = is_full ? Finding::Severity::kFault : Finding::Severity::kWarning,
           .name = is_full ? "disk-full" : "disk-low",
           .what = "member " + each.name() + " has " + HumanEstimate(free_bytes) +
                   " of free disk space, and needs a reserve of " + HumanEstimate(reserve_bytes),
           .meaning = is_full ? "it takes no writes and does not help to commit, as if it were down"
                              : "the cluster shortens its history for it; if that is not enough, "
                                "writes are refused or go on without it",
           .advice = "give its disk " + HumanEstimate(1.25 * reserve_bytes) +
                     " of free space, or delete keys: once the live data and the reserve fit, it "
                     "recovers by itself"});
    }
    const double used_bytes = each.metrics.ValueOr("process_resident_memory_bytes", 0);
    const double limit_bytes = each.metrics.ValueOr("keel_memory_limit_bytes", 0);
    if (limit_bytes == 0 || used_bytes < 0.8 * limit_bytes) continue;
    findings.push_back(
        {.severity = Finding::Severity::kWarning,
         .name = "memory-short",
         .what = "member " + each.name() + " uses " + HumanEstimate(used_bytes) + " of its " +
                 HumanEstimate(limit_bytes) + " of memory",
         .meaning = "it empties its caches, and refuses its largest clients",
         .advice = "the metric keel_memory_bytes shows what uses it; give the member more memory"});
  }
  return findings;
}

}  // namespace keel::ctl
