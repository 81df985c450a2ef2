// endpoint health, status, hashkv.
#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/endpoints.h"
#include "tools/keelctl/history/moment.h"

namespace keel::ctl {
namespace {

ExitCode RunEndpointHealth(CommandContext& context) {
  const auto endpoints = EndpointsOf(context);
  if (!endpoints.ok()) return context.Fail(endpoints.status());
  Calls& calls = context.calls();
  const auto all = QueryEach(
      *endpoints, [&calls](const std::string& endpoint) { return HealthOf(calls, endpoint); });
  bool healthy = true;
  const bool simple = context.style().format == Format::kSimple;
  for (const EndpointHealth& each : all) {
    if (each.error.empty()) continue;
    healthy = false;
    if (simple) {
      context.terminal().Note(each.endpoint +
                              " is unhealthy: failed to commit proposal: " + each.error);
    }
  }
  const ExitCode printed = context.Print(PrintHealth(context.style(), all));
  if (printed != ExitCode::kSuccess || healthy) return printed;
  return context.Fail(ExitCode::kError, "unhealthy cluster");
}

ExitCode RunEndpointStatus(CommandContext& context) {
  const auto endpoints = EndpointsOf(context);
  if (!endpoints.ok()) return context.Fail(endpoints.status());
  Calls& calls = context.calls();
  const auto answers = QueryEach(*endpoints, [&calls](const std::string& endpoint) {
    return std::make_unique<Result<pb::StatusResponse>>(
        calls.At<pb::StatusResponse>(endpoint, method::kStatus, pb::StatusRequest()));
  });
  std::vector<EndpointStatus> all;
  bool failed = false;
  for (size_t i = 0; i < answers.size(); ++i) {
    if (answers[i]->ok()) {
      all.push_back({.endpoint = (*endpoints)[i], .status = **answers[i]});
      continue;
    }
    failed = true;
    context.terminal().Note("Failed to get the status of endpoint " + (*endpoints)[i] + " (" +
                            DescribeFailure(answers[i]->status()) + ")");
  }
  const ExitCode printed = context.Print(PrintStatus(context.style(), all));
  return failed && printed == ExitCode::kSuccess ? ExitCode::kError : printed;
}

ExitCode RunEndpointHashKv(CommandContext& context) {
  const auto endpoints = EndpointsOf(context);
  if (!endpoints.ok()) return context.Fail(endpoints.status());
  const auto revision = FindRevisionAt(context, context.flags().Text("rev"));
  if (!revision.ok()) return context.Fail(revision.status());
  pb::HashKVRequest request;
  request.set_revision(*revision);
  std::vector<EndpointHash> all;
  Status failure;
  for (const std::string& endpoint : *endpoints) {
    const auto answer = context.calls().At<pb::HashKVResponse>(endpoint, method::kHashKv, request);
    if (answer.ok()) {
      all.push_back({.endpoint = endpoint, .hash = *answer});
      continue;
    }
    failure = answer.status();
    context.terminal().Note("Failed to get the hash of endpoint " + endpoint + " (" +
                            DescribeFailure(failure) + ")");
  }
  const ExitCode printed = context.Print(PrintHash(context.style(), all));
  return failure.ok() || printed != ExitCode::kSuccess ? printed : context.Fail(failure);
}

constexpr Flag kEndpointFlags[] = {kClusterFlag};
constexpr std::string_view kEndpointStatusDetails =
    "The simple format is endpoint, ID, version, db size, is leader, is learner, raft term, raft\n"
    "index, raft applied index, errors.\n";
constexpr Flag kEndpointHashKvFlags[] = {
    kClusterFlag,
    {"rev", 0, FlagKind::kText, "0", "hash up to this revision or moment (0: all)"},
};

const Registration kEndpointCommands(
    heading::kMembers, 60,
    {{"endpoint health", "", "Checks whether each endpoint is healthy, and how fast it answers",
      RunEndpointHealth, "", kEndpointFlags},
     {"endpoint status", "", "Shows the version, size, leader and log position of each endpoint",
      RunEndpointStatus, kEndpointStatusDetails, kEndpointFlags},
     {"endpoint hashkv", "",
      "Shows a hash of the keys at one revision for each endpoint, to compare them",
      RunEndpointHashKv, "", kEndpointHashKvFlags}},
    "The health and status of single members");

}  // namespace
}  // namespace keel::ctl
