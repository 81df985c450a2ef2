// restore: creates a member's data directory from any moment in an archive.
#include "base/fs/posix_file_system.h"
#include "base/timestamp.h"
#include "net/io/system_clock.h"
#include "server/restore/archive_restore.h"
#include "server/restore/initial_cluster.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/backup_flags.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/backup/archive_words.h"
#include "tools/keelctl/commands/backup/key_file.h"
#include "tools/keelctl/commands/backup/places.h"
#include "tools/keelctl/commands/endpoints.h"
#include "tools/keelctl/history/moment.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

Result<restore::Target> TargetOf(const Context& context) {
  if (CountTargetFlags(context) + (context.flags().Switch("latest") ? 1 : 0) != 1) {
    return InvalidArgument(
        "name one moment, such as --to 15m, --to 2026-11-21T12:00:00Z or --to 1234, or use "
        "--latest");
  }
  KEEL_ASSIGN_OR_RETURN(const client::Moment moment, TargetMomentOf(context));
  const restore::Target target = RestoreTargetAt(moment);
  if (target.kind == restore::Target::Kind::kLatest && !context.flags().Switch("latest")) {
    return InvalidArgument("an archive has no moment \"now\": use --latest for all that it has");
  }
  return target;
}

// The members of a cluster must restore the same moment, but an age means another one in each run.
void WarnAboutAge(const Context& context, const restore::Target& target) {
  const FlagValues& flags = context.flags();
  const std::string& text = flags.Text(flags.IsSet("to") ? "to" : "to-time");
  if (target.kind != restore::Target::Kind::kTime || ParseTimestamp(text).ok()) return;
  context.terminal().Note("restore the other members with --to " + FormatTimestamp(target.time_ms) +
                          ", because " + Quote(text) + " will then mean a later time");
}

std::string Summary(const restore::ArchiveRestoreOptions& options,
                    const restore::RestoredPoint& point) {
  const restore::RestoreOptions& member = options.member;
  return "Restored " + member.name + ", member " + Hex(point.member_id, 1) +
         " of the new cluster " + Hex(point.cluster_id, 1) + ", in " + member.data_dir +
         "\nThe data is that of revision " + std::to_string(point.old_revision.value()) +
         ", index " + std::to_string(point.index.value()) + ", " + FormatTimestamp(point.time_ms) +
         "; " + std::to_string(point.entries) + " entries were applied after the base" +
         "\nThe new cluster starts at revision " + std::to_string(point.revision.value()) +
         ". Start it with --name=" + member.name + " --data-dir=" + member.data_dir +
         " --initial-cluster-token=" + member.token + "\n";
}

std::string Json(const restore::RestoredPoint& point) {
  return JsonObject()
             .Unsigned("clusterId", point.cluster_id)
             .Unsigned("memberId", point.member_id)
             .Unsigned("firstRevision", point.revision.value())
             .Unsigned("revision", point.old_revision.value())
             .Unsigned("index", point.index.value())
             .Unsigned("term", point.term.value())
             .Unsigned("timeMs", point.time_ms)
             .Unsigned("entries", point.entries)
             .End() +
         "\n";
}

}  // namespace

ExitCode RunRestore(Context& context) {
  const FlagValues& flags = context.flags();
  if (!context.words().empty() || flags.Text("archive").empty()) {
    return context.Fail(ExitCode::kBadArguments,
                        "restore takes --archive ADDRESS and no arguments; for a snapshot file: "
                        "snapshot restore");
  }
  const auto target = TargetOf(context);
  if (!target.ok()) return context.Fail(ExitCode::kBadArguments, target.status().message());
  const auto key = KeyOf(context);
  if (!key.ok()) return context.Fail(ExitCode::kIo, key.status().message());
  PosixFileSystem files;
  net::SystemClock clock;
  const Result<std::string> initial_cluster = InitialClusterOf(context);
  if (!initial_cluster.ok()) return context.Fail(initial_cluster.status());
  const auto founders = restore::ParseInitialCluster(*initial_cluster);
  if (!founders.ok()) return FailForArchive(context, founders.status());
  const auto archive =
      OpenArchiveAt(context, flags.Text("archive"),
                    restore::HashFounders(*founders, flags.Text("initial-cluster-token")));
  if (!archive.ok()) return FailForArchive(context, archive.status());
  restore::ArchiveRestoreOptions options{
      .member = {.files = &files,
                 .clock = &clock,
                 .key = *key,
                 .name = flags.Text("name"),
                 .data_dir = flags.Text("data-dir"),
                 .initial_cluster = *initial_cluster,
                 .token = flags.Text("initial-cluster-token"),
                 .bump_revision = static_cast<uint64_t>(flags.Integer("bump-revision")),
                 .mark_compacted = flags.Switch("mark-compacted")},
      .archive = archive->get(),
      .target = *target};
  if (flags.Integer("bump-revision") < 0 || flags.Integer("bump-revision") > kBumpRevisionMax) {
    return context.Fail(ExitCode::kBadFeature, kBadBumpRevision);
  }
  restore::RestoreOptions& member = options.member;
  if (member.data_dir.empty()) member.data_dir = member.name + ".keel";
  auto progress = std::make_unique<Progress>(&context.terminal(), BytesOf("restored"));
  member.on_progress = ShowRestoreProgress(progress.get());
  const auto point = restore::RestoreArchive(options);
  progress.reset();
  if (!point.ok()) return FailForArchive(context, point.status());
  WarnAboutAge(context, *target);
  WarnAboutRestore(context, *point);
  return context.Print(Show(context.style(), {.simple = [&] { return Summary(options, *point); },
                                              .json = [&] { return Json(*point); }}));
}

}  // namespace keel::ctl
