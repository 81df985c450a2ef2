// cluster upgrade: raises the cluster version once all members support the next one.
#include "api/keel/admin.pb.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/cluster/survey.h"
#include "tools/keelctl/commands/cluster/upgrade_progress.h"
#include "tools/keelctl/output/json.h"

namespace keel::ctl {
namespace {

ExitCode PrintProgress(CommandContext& context, const UpgradeProgress& progress) {
  const auto as_json = [&] {
    JsonObject program_versions;
    auto groups = progress.program_versions;
    if (!progress.unknown.empty()) groups["unknown"] = progress.unknown;
    for (const auto& [program_version, names] : groups) {
      JsonArray members;
      for (const std::string& name : names) members.Add(JsonString(name));
      program_versions.Raw(program_version, members.End());
    }
    return JsonObject()
               .Unsigned("clusterVersion", progress.version)
               .Raw("programVersions", program_versions.End())
               .Bool("ready",
                     progress.has_next && progress.obstacles.empty() && progress.unknown.empty())
               .Text("nextStep", progress.NextStep())
               .Text("wayBack", progress.WayBack())
               .End() +
           "\n";
  };
  const auto as_text = [&] {
    return "cluster version " + std::to_string(progress.version) + "\n" + progress.Describe();
  };
  return context.Print(Show(context.style(), {.simple = as_text, .json = as_json}));
}

ExitCode PrintVersion(CommandContext& context, uint32_t version, const std::string& text) {
  return context.Print(Show(
      context.style(),
      {.simple = [&] { return text + "\n"; },
       .json = [&] { return JsonObject().Unsigned("clusterVersion", version).End() + "\n"; }}));
}

ExitCode RunClusterUpgrade(CommandContext& context) {
  const auto survey = CollectSurvey(context.calls());
  if (!survey.ok()) return context.Fail(survey.status());
  if (!survey->read_ms) {
    return context.Fail(ExitCode::kError, "the cluster does not serve reads (" +
                                              survey->read_reason + "): run keelctl doctor");
  }
  const UpgradeProgress progress = UpgradeProgress::Of(*survey);
  const uint32_t current = progress.version;
  if (current == 0) {
    return context.Fail(ExitCode::kError,
                        "no member reports a cluster version: check that they run Keel");
  }
  if (context.flags().Switch("dry-run")) return PrintProgress(context, progress);
  if (!progress.has_next) {
    return PrintVersion(
        context, current,
        "Nothing to do: the cluster has version " + std::to_string(current) +
            (progress.unknown.empty()
                 ? ", and no running member supports a later one."
                 : ", and no member whose metrics can be read supports a later one."));
  }
  if (!progress.obstacles.empty()) {
    return context.Fail(ExitCode::kError, "the cluster stays at version " +
                                              std::to_string(current) + ". " + progress.NextStep());
  }
  api::UpgradeRequest request;
  request.set_version(current + 1);
  const auto reply =
      context.calls().Any<api::UpgradeResponse>(method::kUpgrade, request, {.is_idempotent = true});
  if (!reply.ok()) return context.Fail(reply.status());
  return PrintVersion(context, reply->version(),
                      "The cluster version is now " + std::to_string(reply->version()) +
                          ". Programs that support only version " + std::to_string(current) +
                          " can no longer run in this cluster.");
}

constexpr Flag kClusterUpgradeFlags[] = {{"dry-run", 0, FlagKind::kSwitch, "false",
                                          "show the members' versions, the next step and whether a "
                                          "rollback is possible, but change nothing"}};
constexpr std::string_view kClusterUpgradeDetails =
    "Until then the cluster uses no new command or format, and members can go back to the old\n"
    "program. Afterwards they cannot, so save a snapshot first. All members must be running.\n";

const Registration kClusterUpgradeCommand(
    heading::kMembers, 50,
    {{"cluster upgrade", "", "Raises the cluster version, once all members run a new keeld",
      RunClusterUpgrade, kClusterUpgradeDetails, kClusterUpgradeFlags}});

}  // namespace
}  // namespace keel::ctl
