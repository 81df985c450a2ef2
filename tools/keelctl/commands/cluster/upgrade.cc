// cluster upgrade: raises the cluster version once all members support the next one.
#include <algorithm>

#include "api/keel/admin.pb.h"
#include "base/text.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/cluster/survey.h"
#include "tools/keelctl/output/json.h"

namespace keel::ctl {
namespace {

// Describes the members that keep the cluster from `version`. The leader checks this again, also
// for members that cannot be reached from here.
std::vector<std::string> FindObstacles(const Survey& survey, uint32_t version) {
  std::vector<std::string> obstacles;
  for (const SurveyedMember& each : survey.members) {
    if (!survey.IsUp(each)) {
      obstacles.push_back(each.name() + " is down: start it, or remove it from the cluster");
    } else if (each.version_max() != 0 && each.version_max() < version) {
      obstacles.push_back(each.name() + " supports only version " +
                          std::to_string(each.version_max()) + ": install the new release on it");
    }
  }
  return obstacles;
}

ExitCode PrintVersion(Context& context, uint32_t version, const std::string& text) {
  return context.Print(Show(
      context.style(),
      {.simple = [&] { return text + "\n"; },
       .json = [&] { return JsonObject().Unsigned("clusterVersion", version).End() + "\n"; }}));
}

}  // namespace

ExitCode RunClusterUpgrade(Context& context) {
  if (!context.words().empty()) {
    return context.Fail(ExitCode::kBadArguments, "cluster upgrade takes no arguments");
  }
  const auto survey = CollectSurvey(context.calls());
  if (!survey.ok()) return context.Fail(survey.status());
  if (!survey->read_ms) {
    return context.Fail(ExitCode::kError, "the cluster does not serve reads (" +
                                              survey->read_reason + "): run keelctl doctor");
  }
  const uint32_t current = survey->ClusterVersion();
  if (current == 0) {
    return context.Fail(ExitCode::kError,
                        "no member reports a cluster version: check that they run Keel");
  }
  const auto is_newer = [&](const SurveyedMember& each) { return each.version_max() > current; };
  if (std::ranges::none_of(survey->members, is_newer)) {
    return PrintVersion(context, current,
                        "Nothing to do: the cluster has version " + std::to_string(current) +
                            ", and no running member supports a later one.");
  }
  if (const auto obstacles = FindObstacles(*survey, current + 1); !obstacles.empty()) {
    return context.Fail(
        ExitCode::kError,
        "the cluster stays at version " + std::to_string(current) + ". " + Join(obstacles, "; "));
  }
  api::UpgradeRequest request;
  request.set_version(current + 1);
  const auto reply =
      context.calls().Any<api::UpgradeResponse>(method::kUpgrade, request, {.is_idempotent = true});
  if (!reply.ok()) return context.Fail(reply.status());
  return PrintVersion(context, reply->version(),
                      "The cluster version is now " + std::to_string(reply->version()) +
                          ". Releases that support only version " + std::to_string(current) +
                          " can no longer run in this cluster.");
}

}  // namespace keel::ctl
