// rollout status: shows the releases, and how the instances take them.
#include <map>

#include "keel/kv.h"
#include "keel/pages.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/rollout/common.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/rollout/describe.h"

namespace keel::ctl {
namespace {

std::string DescribeField(const std::string& name, const std::string& value) {
  return value.empty() ? "" : "  " + name + ": " + Printable(value) + "\n";
}

std::string DescribeProblem(const Terminal& terminal, const std::string& problem) {
  return problem.empty() ? "" : terminal.Paint(Colour::kYellow, "! " + problem) + "\n";
}

struct ConfigScreen {
  std::string prefix;
  std::string text;
  JsonObject json;
};

void AddVersions(const api::DescribeReleaseResponse& config,
                 const std::vector<releases::InstanceReport>& reports, ConfigScreen* screen) {
  std::map<std::string, int64_t> counts;
  std::map<std::string, int64_t> restarts;
  int64_t rejecting = 0;
  int64_t unhealthy = 0;
  for (const releases::InstanceReport& report : reports) {
    ++(report.needs_restart.empty() ? counts : restarts)[report.version];
    if (report.rejected.has_value() && report.rejected->version == config.version()) ++rejecting;
    if (report.is_unhealthy) ++unhealthy;
  }
  screen->text += "The promoted version of " + Printable(screen->prefix) + " is " +
                  config.version() + ", with " + std::to_string(config.keys()) +
                  (config.keys() == 1 ? " key.\n" : " keys.\n");
  if (reports.empty()) screen->text += "  No running instance has loaded it.\n";
  const auto add_lines = [&](const auto& by_version, const std::string& words) {
    JsonObject json;
    for (const auto& [version, count] : by_version) {
      screen->text += "  " + Printable(version) + " (" + NameVersion(config, version) + ") " +
                      words + " " + CountInstances(count) + ".\n";
      json.Unsigned(version, count);
    }
    return json.End();
  };
  screen->json.Text("prefix", screen->prefix).Text("version", config.version());
  screen->json.Raw("instances_by_version", add_lines(counts, "runs on"));
  screen->json.Raw("restarts_by_version", add_lines(restarts, "needs a restart of"));
  if (rejecting > 0) {
    screen->text += "  " + CountInstances(rejecting) +
                    " rejected the promoted version: see keelctl instances.\n";
  }
  if (unhealthy > 0) {
    screen->text += "  " + CountInstances(unhealthy) + (unhealthy == 1 ? " is" : " are") +
                    " unhealthy: see keelctl instances.\n";
  }
}

void AddRelease(const Terminal& terminal, const api::DescribeReleaseResponse::Release& release,
                ConfigScreen* screen) {
  const std::vector<keel::Change> changes = ToChanges(screen->prefix, release.changes());
  const api::ReleaseAdoption& adoption = release.adoption();
  const std::vector<releases::Release::Target> targets = ToTargets(release.targets());
  screen->text += "\nThe candidate " + Printable(release.version()) + " goes to " +
                  DescribeTargets(targets) + ".\n" + DescribeField("note", release.note()) +
                  DescribeField("released by", release.releaser()) + DiffText(terminal, changes) +
                  "It runs on " + std::to_string(adoption.running()) + " of the " +
                  std::to_string(adoption.chosen()) + " chosen instances.\n";
  for (const api::ReleaseObjection& objection : adoption.objections())
    screen->text += DescribeProblem(terminal, DescribeObjection(objection));
  screen->text += DescribeProblem(terminal, release.problem());
  screen->json
      .Raw("release", JsonObject()
                          .Text("version", release.version())
                          .Text("targets", DescribeTargets(targets))
                          .Text("note", release.note())
                          .Text("releaser", release.releaser())
                          .End())
      .Raw("changes", ChangesJson(changes))
      .Raw("instances", AdoptionJson(adoption).End())
      .Text("problem", release.problem());
}

Status ShowOneConfig(CommandContext& context, const std::string& prefix) {
  KEEL_ASSIGN_OR_RETURN(const auto config, DescribeConfig(context, prefix));
  KEEL_ASSIGN_OR_RETURN(const auto reports, ReadReports(context.calls().client(), prefix));
  ConfigScreen screen{.prefix = prefix};
  AddVersions(config, reports, &screen);
  if (config.has_release()) {
    AddRelease(context.terminal(), config.release(), &screen);
  } else {
    screen.text += "\nThere is no release.\n";
  }
  context.Out(WantsJson(context) ? screen.json.End() + "\n" : screen.text);
  return {};
}

Status ShowAllConfigs(CommandContext& context) {
  Table table{.heading = {"PREFIX", "VERSION", "TARGETS", "NOTE"}};
  JsonArray json;
  const std::string family = releases::kReleasesPrefix;
  for (const auto& entry : context.calls().client().List(keel::KeyRange::Prefix(family))) {
    if (entry.status().code() == Code::kPermissionDenied) {
      return FailedPrecondition(
          "you may not list the releases of all configs: name one with --prefix");
    }
    KEEL_ASSIGN_OR_RETURN(const keel::KeyValue kv, entry);
    const auto found = kv.key.ends_with('/') ? releases::Release::Parse(kv.value) : std::nullopt;
    if (!found.has_value() || found->version.empty()) continue;
    const std::string prefix = kv.key.substr(family.size());
    table.rows.push_back({Printable(prefix), Printable(found->version),
                          DescribeTargets(found->targets),
                          found->note.empty() ? "" : Printable(found->note)});
    json.Add(JsonObject()
                 .Text("prefix", prefix)
                 .Text("version", found->version)
                 .Text("note", found->note)
                 .End());
  }
  context.Out(WantsJson(context)   ? json.End() + "\n"
              : table.rows.empty() ? "no releases\n"
                                   : table.DrawPlain());
  return {};
}

ExitCode RunRolloutStatus(CommandContext& context) {
  return RunWithRollout(
      context, PrefixNeed::kOptional, [&](CommandContext& /*same*/, const std::string& prefix) {
        return prefix.empty() ? ShowAllConfigs(context) : ShowOneConfig(context, prefix);
      });
}

constexpr Flag kRolloutStatusFlags[] = {kRolloutPrefixFlag};

const Registration kRolloutStatusCommand(
    heading::kConfig, 40,
    {{"rollout status", "[--prefix <prefix>]",
      "Shows releases, and how many instances run or reject each", RunRolloutStatus, "",
      kRolloutStatusFlags}});

}  // namespace
}  // namespace keel::ctl
