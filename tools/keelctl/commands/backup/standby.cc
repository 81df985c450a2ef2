// standby follow, promote: keep a copy of another cluster, and take over from it.

#include "base/timestamp.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/cluster_copy.h"
#include "tools/keelctl/output/json.h"

namespace keel::ctl {
namespace {

ExitCode RunStandbyFollow(CommandContext& context) {
  if (!context.words().empty() || context.flags().Text("from").empty()) {
    return context.Fail(ExitCode::kBadArguments,
                        "standby follow takes --from ENDPOINTS and no arguments");
  }
  WorkDirectory work(context);
  if (const Status opened = work.Open(); !opened.ok())
    return context.Fail(ExitCode::kIo, opened.message());
  Calls from(SourceOptions(context));
  Source source(&from, &context.terminal(), work.path());
  Copier copier(&source, CopierOptions(context), &context.terminal());
  return FollowUntilPromoted(context, &copier);
}

ExitCode RunStandbyPromote(CommandContext& context) {
  const int64_t bump = context.flags().Integer("bump-revision");
  if (!context.words().empty() || bump < 0) {
    return context.Fail(
        ExitCode::kBadArguments,
        "standby promote takes no arguments, and --bump-revision must not be negative");
  }
  const auto before = ReadStandby(context.calls());
  if (!before.ok()) return context.Fail(before.status());
  if (!before->is_standby()) return context.Fail(ExitCode::kError, "this cluster is not a standby");
  const bool holds_leases = context.flags().Switch("hold-leases");
  if (const Status promoted = Promote(context.calls(), static_cast<uint64_t>(bump), holds_leases);
      !promoted.ok()) {
    return context.Fail(promoted);
  }
  const uint64_t complete_ms = before->complete_at_ms();
  const auto simple = [&] {
    return "Promoted. The cluster takes writes now; make sure that its source does not.\n" +
           (complete_ms == 0 ? "It had not caught up yet"
                             : "It has every write that the source acknowledged before " +
                                   FormatTimestamp(complete_ms)) +
           ", and at least revision " + std::to_string(before->header().revision()) +
           ".\nIts archive and its quota are its own: check them with `keelctl settings list`.\n" +
           (holds_leases ? ExplainHeldLeases(context.settings().calls) : "");
  };
  const auto json = [&] {
    return JsonObject()
               .Number("revision", before->header().revision())
               .Unsigned("completeAtMs", complete_ms)
               .End() +
           "\n";
  };
  return context.Print(Show(context.style(), {.simple = simple, .json = json}));
}

constexpr Flag kStandbyFollowFlags[] = {kFromFlag,    kToFlag,       kFromCaFlag, kFromCertFlag,
                                        kFromKeyFlag, kFromUserFlag, kWorkDirFlag};
constexpr std::string_view kStandbyFollowDetails =
    "A new cluster becomes a standby: it serves reads and watches with the source's revisions, "
    "and\n"
    "refuses writes. The command runs until the standby is promoted. `keelctl status` shows the "
    "lag.\n";
constexpr Flag kStandbyPromoteFlags[] = {
    {"bump-revision", 0, FlagKind::kInteger, "1000000000",
     "how much to add to the revision, so that the source's last revisions never repeat"},
    {"hold-leases", 0, FlagKind::kSwitch, "false",
     "the source may still run: let no lease expire until `switchover confirm`"},
};
constexpr std::string_view kStandbyPromoteDetails =
    "Use it when the source is lost. Writes that were not copied yet are lost too, so clients "
    "must\n"
    "read again: the history is marked as compacted. While the source runs, use `migrate "
    "--switch`.\n";

const Registration kStandbyCommands(
    heading::kMigration, 30,
    {{"standby follow", "--from <endpoints> [options]", "Keeps a standby cluster up to date",
      RunStandbyFollow, kStandbyFollowDetails, kStandbyFollowFlags},
     {"standby promote", "[options]", "Makes a standby take writes", RunStandbyPromote,
      kStandbyPromoteDetails, kStandbyPromoteFlags}},
    "A second cluster that follows the first");

}  // namespace
}  // namespace keel::ctl
