// standby follow, promote: keep a copy of another cluster, and take over from it.

#include "api/keel/admin.pb.h"
#include "base/timestamp.h"
#include "kv/command/table_ops.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/cluster_copy.h"
#include "tools/keelctl/commands/takeover_flags.h"
#include "tools/keelctl/output/json.h"

namespace keel::ctl {
namespace {

ExitCode RunStandbyFollow(CommandContext& context) {
  const Result<CallsOptions> source_options = SourceOptions(context);
  if (!source_options.ok())
    return context.Fail(ExitCode::kBadArguments, source_options.status().message());
  WorkDirectory work(context);
  if (const Status opened = work.Open(); !opened.ok())
    return context.Fail(ExitCode::kIo, opened.message());
  Calls from(*source_options);
  Source source(&from, &context.terminal(), work.path());
  Copier copier(&source, CopierOptions(context, from.options()), &context.terminal());
  return FollowUntilPromoted(context, &copier);
}

Status SetReadOnly(Calls& calls) {
  api::SetSettingRequest request;
  request.set_name("read-only");
  request.set_new_value("true");
  return calls.Any<api::SettingsResponse>(method::kSetSetting, request, {.is_idempotent = true})
      .status();
}

Result<uint64_t> CountTables(Calls& calls) {
  const kv::KeyRange definitions = kv::PrefixRange(kv::kDefinedPrefix);
  etcdserverpb::RangeRequest request;
  request.set_key(definitions.begin);
  request.set_range_end(definitions.end);
  request.set_count_only(true);
  KEEL_ASSIGN_OR_RETURN(const auto reply,
                        calls.Any<etcdserverpb::RangeResponse>(method::kRange, request));
  return static_cast<uint64_t>(reply.count());
}

ExitCode RunStandbyPromote(CommandContext& context) {
  const int64_t bump = context.flags().Integer("bump-revision");
  const Result<uint64_t> skipped_ids = SkippedIdsOf(context);
  if (!context.words().empty() || bump < 0 || !skipped_ids.ok()) {
    return context.Fail(ExitCode::kBadArguments,
                        "standby promote takes no arguments, and --bump-revision and --skip-ids "
                        "must not be negative");
  }
  const auto before = ReadStandby(context.calls());
  if (!before.ok()) return context.Fail(before.status());
  if (!before->is_standby()) return context.Fail(ExitCode::kError, "this cluster is not a standby");
  const bool holds_leases = context.flags().Switch("hold-leases");
  // The promotion reports a standby that is still loading, and so answers no reads.
  const auto tables = before->is_loading() ? uint64_t{0} : CountTables(context.calls());
  Status status = tables.status();
  if (status.ok() && context.flags().Switch("read-only")) status = SetReadOnly(context.calls());
  if (status.ok()) {
    status = Promote(context.calls(), {.bump_revision = static_cast<uint64_t>(bump),
                                       .holds_leases = holds_leases,
                                       .skipped_ids = *skipped_ids});
  }
  if (!status.ok()) return context.Fail(status);
  const uint64_t complete_ms = before->complete_at_ms();
  const auto simple = [&] {
    return std::string(
               context.flags().Switch("read-only")
                   ? "Promoted. The cluster takes writes after `keelctl settings reset read-only`"
                   : "Promoted. The cluster takes writes now") +
           "; make sure that its source does not.\n" +
           (complete_ms == 0 ? "It had not caught up yet"
                             : "It has every write that the source acknowledged before " +
                                   FormatTimestamp(complete_ms)) +
           ", and at least revision " + std::to_string(before->header().revision()) +
           ".\nIts archive and its quota are its own: check them with `keelctl settings list`.\n" +
           DescribeSkippedIds(*skipped_ids, *tables) +
           (holds_leases ? ExplainHeldLeases(context.settings().calls) : "");
  };
  const auto json = [&] {
    return JsonObject()
               .Number("revision", before->header().revision())
               .Unsigned("completeAtMs", complete_ms)
               .Unsigned("skippedIds", *skipped_ids)
               .End() +
           "\n";
  };
  return context.Print(Show(context.style(), {.simple = simple, .json = json}));
}

constexpr Flag kStandbyFollowFlags[] = {kFromLoginFlag, kFromFlag,     kToFlag,
                                        kFromCaFlag,    kFromCertFlag, kFromKeyFlag,
                                        kFromUserFlag,  kWorkDirFlag,  kDropEncryptionFlag};
constexpr std::string_view kStandbyFollowDetails =
    "A new cluster becomes a standby: it serves reads and watches with the source's revisions, "
    "and\n"
    "refuses writes. The command runs until the standby is promoted. `keelctl status` shows the "
    "lag.\n"
    "If the source has logins, run `keelctl app add NAME --standby` there, and give "
    "--from-login.\n";
constexpr Flag kStandbyPromoteFlags[] = {
    {"bump-revision", 0, FlagKind::kInteger, "1000000000",
     "how much to add to the revision, so that the source's last revisions never repeat"},
    {"hold-leases", 0, FlagKind::kSwitch, "false",
     "if the source may still be running: let no lease expire until `switchover confirm`"},
    kSkipIdsFlag,
    {"read-only", 0, FlagKind::kSwitch, "false",
     "refuse the writes of applications until `keelctl settings reset read-only`"},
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
     {"standby promote", "[options]", "Fails over to a standby, so that it accepts writes",
      RunStandbyPromote, kStandbyPromoteDetails, kStandbyPromoteFlags}},
    "A second cluster that follows the first");

}  // namespace
}  // namespace keel::ctl
