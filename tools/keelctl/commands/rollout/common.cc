#include "tools/keelctl/commands/rollout/common.h"

#include "keel/types.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/config/config_files.h"

namespace keel::ctl {

ExitCode RunWithRollout(
    CommandContext& context, PrefixNeed need,
    const std::function<Status(CommandContext&, const std::string& prefix)>& command) {
  std::vector<std::string> given = context.words();
  if (context.flags().Find("prefix") != nullptr && context.flags().IsSet("prefix")) {
    given.push_back(context.flags().Text("prefix"));
  }
  const std::string prefix = given.empty() ? "" : AsDirectory(given.front());
  if (given.size() > 1 || (prefix.empty() && need == PrefixNeed::kRequired) ||
      prefix.starts_with("__keel/")) {
    return context.Fail(ExitCode::kBadArguments,
                        std::string(context.command().name) +
                            " takes the prefix of one config, such as config/shop/");
  }
  if (const Printed probe = CheckSimpleOrJson(context.style()); !probe.ok())
    return context.Print(probe);
  const Status status = command(context, prefix);
  if (status.ok()) return ExitCode::kSuccess;
  if (status.code() == Code::kFailedPrecondition)
    return context.Fail(ExitCode::kError, status.message());
  if (!keel::IsOutcomeUnknown(status)) return context.Fail(status);
  return context.Fail(
      ExitCode::kError,
      DescribeFailure(status) + ": the step may have taken effect; see keelctl rollout status");
}

std::string NameVersion(const api::DescribeReleaseResponse& config, const std::string& version) {
  if (version == config.version()) return "promoted";
  return config.has_release() && version == config.release().version() ? "candidate" : "old";
}

Result<api::DescribeReleaseResponse> DescribeConfig(CommandContext& context,
                                                    const std::string& prefix) {
  api::DescribeReleaseRequest request;
  request.set_prefix(prefix);
  return context.calls().Any<api::DescribeReleaseResponse>(method::kDescribeRelease, request);
}

}  // namespace keel::ctl
