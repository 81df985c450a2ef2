#include "tools/keelctl/commands/cluster/takeover.h"

#include <string>

#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {

Finding DiagnoseReplaced(const Survey& survey) {
  return {.name = "fenced",
          .what = "the cluster " + Printable(survey.ReplacedBy()) + " has replaced this one",
          .meaning = "this old cluster is fenced: it keeps its data, but serves no clients",
          .advice =
              "use the new cluster, and let each old host join it. If the replacement was a "
              "mistake, stop the new "
              "cluster instead, start a majority of this one, and run `keelctl switchover undo`"};
}

void DiagnoseTakeover(const Survey& survey, std::vector<Finding>* findings) {
  if (survey.HasMetric("keel_fenced")) {
    findings->push_back(
        {.name = "fenced",
         .what = "a switchover has fenced this cluster",
         .meaning = "it refuses writes, renewals, linearizable reads and watches",
         .advice = "use the cluster that has taken over, or finish `keelctl migrate --switch`; "
                   "run `keelctl switchover undo` only if that cluster takes no writes"});
  }
  if (survey.HasMetric("keel_leases_held")) {
    findings->push_back(
        {.severity = Finding::Severity::kWarning,
         .name = "leases-held",
         .what = "nobody has confirmed that the source of the switchover is stopped",
         .meaning = "no lease expires, so the locks of clients that have died stay taken",
         .advice = "stop all members of the source, then run `keelctl switchover confirm`"});
  }
  constexpr double kLagSecondsMax = 60;
  const SurveyedMember* leader = survey.leader();
  if (leader == nullptr || leader->metrics.ValueOr("keel_standby", 0) == 0) return;
  const double complete = leader->metrics.ValueOr("keel_standby_complete_time_seconds", 0);
  const double lag = leader->metrics.ValueOr("keel_clock_seconds", 0) - complete;
  if (lag <= kLagSecondsMax) return;
  findings->push_back(
      {.severity = Finding::Severity::kWarning,
       .name = "standby-behind",
       .what = complete == 0 ? "the standby has not caught up yet"
                             : "the standby is " + HumanSeconds(lag) + " behind its source",
       .meaning = "if the source is lost now, its later writes are lost too",
       .advice = "check that `keelctl standby follow` is running, and read its messages"});
}

}  // namespace keel::ctl
