// rollout roles: the permissions that separate proposers from releasers.
#include <algorithm>

#include "releases/records.h"
#include "tools/keelctl/calls/accounts.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/rollout/common.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/output/print_changes.h"

namespace keel::ctl {
namespace {

std::vector<NewRole> ListRolloutRoles(const std::string& prefix) {
  using client::KeyRange;
  const auto promoted = KeyRange::Prefix(prefix);
  const auto drafts = KeyRange::Prefix(releases::DraftKey(prefix));
  const auto release = KeyRange::Prefix(releases::ReleaseKey(prefix));
  const auto candidates = KeyRange::Prefix(releases::CandidatePrefix(prefix));
  const auto reports = KeyRange::Prefix(releases::kInstancesPrefix + prefix);
  // A releaser must see that no prefix around this one has a release.
  std::vector<KeyRange> releaser_reads = {reports};
  for (const std::string& outer : releases::ListOuterPrefixes(prefix))
    releaser_reads.push_back(KeyRange::One(releases::ReleaseKey(outer)));
  const std::string name = prefix.substr(0, prefix.size() - 1);
  return {{name + "-proposer", {promoted, release, candidates, reports}, {drafts}},
          {name + "-releaser", releaser_reads, {promoted, drafts, release, candidates}},
          {name + "-instance", {promoted, release, candidates}, {reports}}};
}

Status CreateRolloutRoles(CommandContext& context, const std::string& prefix) {
  std::string text;
  JsonArray json;
  for (const NewRole& role : ListRolloutRoles(prefix)) {
    const Status created = CreateRole(context.calls(), role);
    if (created.code() == Code::kPermissionDenied)
      return FailedPrecondition("only a user with the role root may create roles");
    KEEL_RETURN_IF_ERROR(created);
    text += "Role " + Printable(role.name) + " is ready\n";
    json.Add(JsonString(role.name));
  }
  // Only the history can prove who has written a draft, which may wait for days.
  constexpr uint64_t kKeptDraftVersions = 10;
  const client::History history(&context.calls().client());
  const std::string drafts = releases::DraftKey(prefix);
  KEEL_ASSIGN_OR_RETURN(const auto kept, FindKeptPrefix(history, drafts));
  const Status status =
      kept.has_value() ? Status()
                       : history.Keep({.prefix = drafts, .versions = kKeptDraftVersions}).status();
  if (status.ok()) {
    text += "The history of " + Printable(drafts) + " is kept, to prove who has written a draft\n";
  } else {
    context.terminal().Note("Warning: after a compaction, the author of a draft is unverified: " +
                            DescribeFailure(status));
  }
  context.Out(WantsJson(context)
                  ? json.End() + "\n"
                  : text + "Give them to users with: keelctl user grant-role USER ROLE\n");
  return {};
}

}  // namespace

ExitCode RunRolloutRoles(CommandContext& context) {
  return RunWithRollout(context, PrefixNeed::kRequired, CreateRolloutRoles);
}

}  // namespace keel::ctl
