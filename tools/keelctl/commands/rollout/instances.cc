// instances: shows which instance runs which version of a config.

#include "base/text.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/rollout/common.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/rollout/describe.h"

namespace keel::ctl {
namespace {

Status ShowInstances(CommandContext& context, const std::string& prefix) {
  const auto reports = ReadReports(context.calls().client(), prefix);
  if (reports.status().code() == Code::kPermissionDenied && prefix.empty()) {
    return FailedPrecondition("you may not list the instances of all configs: name a prefix");
  }
  KEEL_RETURN_IF_ERROR(reports.status());
  Table table{.heading = {"PREFIX", "INSTANCE", "LABELS", "VERSION", "PROBLEM"}};
  JsonArray json;
  const std::string* described = nullptr;
  Result<api::DescribeReleaseResponse> config = api::DescribeReleaseResponse();
  for (const releases::InstanceReport& report : *reports) {
    if (described == nullptr || *described != report.prefix) {
      described = &report.prefix;
      config = DescribeConfig(context, report.prefix);
    }
    // The list is still useful if a config is invalid or too large, or if the server is etcd.
    const Code code = config.status().code();
    if (code != Code::kInvalidArgument && code != Code::kFailedPrecondition &&
        code != Code::kUnimplemented)
      KEEL_RETURN_IF_ERROR(config.status());
    std::vector<std::string> problems;
    if (report.rejected.has_value())
      problems.push_back("rejected " + report.rejected->version + ": " + report.rejected->reason);
    if (report.is_unhealthy) problems.emplace_back("unhealthy");
    if (!report.needs_restart.empty())
      problems.push_back("needs a restart for " + Join(report.needs_restart, ", "));
    table.rows.push_back(
        {Printable(report.prefix), Printable(report.instance.name),
         DescribeLabels(report.instance.labels),
         Printable(report.version) +
             (config.ok() ? " (" + NameVersion(*config, report.version) + ")" : ""),
         problems.empty() ? "" : Printable(Join(problems, "; "))});
    json.Add(report.Encode());
  }
  context.Out(WantsJson(context)   ? json.End() + "\n"
              : table.rows.empty() ? "no instances\n"
                                   : table.DrawPlain());
  return {};
}

ExitCode RunInstances(CommandContext& context) {
  return RunWithRollout(context, PrefixNeed::kOptional, ShowInstances);
}

const Registration kInstancesCommand(heading::kConfig, 50,
                                     {{"instances", "[prefix]",
                                       "Shows which instance runs which version of a config",
                                       RunInstances}});

}  // namespace
}  // namespace keel::ctl
