// diff: shows how the keys under a prefix differ between two moments.

#include "keel/history.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/own_keys.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/history/moment.h"
#include "tools/keelctl/output/print_changes.h"

namespace keel::ctl {
namespace {

ExitCode ShowDiff(CommandContext& context, HistoryAccess& access) {
  Result<keel::DiffRequest> request = BoundsOf(context);
  if (!request.ok()) return context.Fail(ExitCode::kBadFeature, request.status().message());
  request->range = keel::KeyRange::Prefix(context.words().front());
  Result<keel::DiffResult> diff = access.history().Diff(*request);
  access.EndProgress();
  if (!diff.ok()) return access.Fail(diff.status(), request->range);
  OwnKeyFilter filter(context.words().front());
  std::erase_if(diff->changes, [&](const keel::Change& one) { return filter.Hides(one.key); });
  filter.NoteIfHidden(context.terminal());
  const auto simple = [&] {
    return DiffText(context.terminal(), diff->changes) + (diff->changes.empty() ? "" : "\n") +
           "From revision " + std::to_string(diff->from.value()) + " to " +
           std::to_string(diff->to.value()) + ": " + CountChanges(diff->changes) + ".\n";
  };
  const auto json = [&] {
    return JsonObject()
               .Unsigned("from", diff->from.value())
               .Unsigned("to", diff->to.value())
               .Raw("changes", ChangesJson(diff->changes))
               .End() +
           "\n";
  };
  return context.Print(Show(context.style(), {.simple = simple, .json = json}));
}

ExitCode RunDiff(CommandContext& context) {
  if (context.words().size() != 1 || !context.flags().IsSet("from")) {
    return context.Fail(ExitCode::kBadArguments,
                        "diff takes one prefix and --from, such as: diff app/ --from 15m");
  }
  return HistoryAccess::Run(context, ShowDiff);
}

constexpr Flag kDiffFlags[] = {
    {"from", 0, FlagKind::kText, "", "the first moment"},
    {"to", 0, FlagKind::kText, "now", "the second moment"},
    kOlderArchiveFlag,
    kRecoveryKeyFlag,
    kKeyFileFlag,
};

const Registration kDiffCommand(
    heading::kHistory, 20,
    {{"diff", "<prefix> --from <moment> [--to <moment>] [options]",
      "Shows how the keys under a prefix differ between two points in time", RunDiff,
      kMomentDetails, kDiffFlags}});

}  // namespace
}  // namespace keel::ctl
