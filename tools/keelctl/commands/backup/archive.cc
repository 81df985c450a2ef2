// archive status, verify, drop-fork: the commands that work on an archive and need no member.
#include <optional>

#include "base/timestamp.h"
#include "server/backup/archive/check.h"
#include "server/backup/archive/verify.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/archive_words.h"
#include "tools/keelctl/commands/backup/places.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/setup/backup_keys.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

Result<backup::Head> ChooseNamedHead(const CommandContext& context, const backup::Keys& keys) {
  if (context.words().size() == 1) return ChooseHeadAt(context, context.words()[0], keys);
  return InvalidArgument(std::string(context.command().name) +
                         " requires one argument: the address of the archive");
}

Result<backup::Archive> OpenNamedArchive(const CommandContext& context) {
  KEEL_ASSIGN_OR_RETURN(const backup::Keys keys, KeysOf(context));
  KEEL_ASSIGN_OR_RETURN(const backup::Head head, ChooseNamedHead(context, keys));
  KEEL_ASSIGN_OR_RETURN(backup::Archive archive, backup::OpenHead(head, keys));
  if (archive.catalogue().bases.empty())
    return NotFound(archive.folder->address() + " contains no full snapshot yet");
  for (const std::string& warning : archive.warnings)
    context.terminal().Note("warning: " + warning);
  return archive;
}

std::string DescribePoint(Revision revision, Index index, uint64_t time_ms) {
  return "revision " + std::to_string(revision.value()) + ", index " +
         std::to_string(index.value()) + ", " + FormatTimestamp(time_ms);
}

std::string DescribeGap(const backup::Gap& gap) {
  const std::string first = std::to_string(gap.after.index.Next().value());
  if (!gap.until.has_value()) {
    return "gap: it begins at index " + first +
           ", and there is no full snapshot after it yet; no time after " +
           FormatTimestamp(gap.after.time_ms) + " can be restored";
  }
  return "gap: indexes " + first + " to " + std::to_string(gap.until->index.value()) +
         " are missing; no time from " + FormatTimestamp(gap.after.time_ms) + " until before " +
         FormatTimestamp(gap.until->time_ms) + " can be restored";
}

backup::RestoreCost CostOf(const backup::Archive& archive) {
  const std::optional<backup::Stretch> longest = archive.catalogue().LongestStretch();
  return longest.has_value() ? backup::EstimateRestore(*longest, archive.manifest.rehearsals)
                             : backup::RestoreCost();
}

std::string DescribeLosses(const backup::Manifest& manifest) {
  std::string text;
  const auto describe = [&](const auto& part, const std::string& name) {
    if (manifest.rehearsals.IsUnreadable(part))
      text += (part.is_lost ? "  LOST: " : "  DAMAGED: ") + name + "\n";
  };
  for (const backup::Base& base : manifest.catalogue.bases)
    describe(base, "the full snapshot of " + FormatTimestamp(base.at.time_ms));
  for (const backup::Run& run : manifest.catalogue.runs) {
    describe(run, "one or more of the segments between " + FormatTimestamp(run.begin.time_ms) +
                      " and " + FormatTimestamp(run.end.time_ms));
  }
  return text;
}

std::string DescribeArchive(const backup::Archive& archive) {
  const backup::Catalogue& catalogue = archive.catalogue();
  const backup::BasePosition& begin = catalogue.RecentBases().front().at;
  const backup::BasePosition end = catalogue.End();
  std::string text = "  cluster " + Hex(catalogue.cluster_id, 1) + ", timeline " +
                     backup::TimelineName(catalogue.timeline()) + ": " +
                     std::to_string(catalogue.bases.size()) + " full snapshots, " +
                     std::to_string(catalogue.CountSegments()) + " segments, " +
                     HumanBytes(catalogue.SizeBytes()) + "\n  from " +
                     DescribePoint(begin.revision, begin.index, begin.time_ms) + "\n  to " +
                     DescribePoint(end.revision, end.index, end.time_ms) + ", complete until " +
                     FormatTimestamp(archive.WholeUntilMs()) + "\n";
  for (const backup::Gap& gap : catalogue.Gaps()) text += "  " + DescribeGap(gap) + "\n";
  text += DescribeLosses(archive.manifest);
  if (!archive.why_outdated.empty()) text += "  OUTDATED: " + archive.why_outdated + "\n";
  for (const backup::Base& base : catalogue.DailyBases()) {
    text += "  daily snapshot: " + DescribePoint(base.at.revision, base.at.index, base.at.time_ms) +
            "\n";
  }
  if (!catalogue.ancestors.empty()) {
    const uint64_t revision = catalogue.ancestors.back().revision.value();
    text += "  restored from " +
            (revision == 0 ? "" : "revision " + std::to_string(revision) + " of ") +
            "the cluster " + Hex(catalogue.ancestors.back().cluster_id, 1) +
            ", whose archive has the earlier history\n";
  }
  if (const backup::RestoreCost cost = CostOf(archive); cost.disk_bytes != 0)
    text += "  the slowest restore needs " + DescribeCost(cost) + "\n";
  const backup::Rehearsals& last = archive.manifest.rehearsals;
  if (!last.through.IsNone()) {
    text += std::string("  the last rehearsal ") + (last.has_failed ? "FAILED" : "passed") +
            " at " + FormatTimestamp(last.has_failed ? last.failed_ms : last.passed_ms) +
            ", with revision " + std::to_string(last.revision.value()) + "\n";
  }
  return text;
}

std::string ArchiveAsJson(const backup::Archive& archive) {
  const backup::Catalogue& catalogue = archive.catalogue();
  const backup::BasePosition& begin = catalogue.RecentBases().front().at;
  const backup::BasePosition end = catalogue.End();
  const backup::Rehearsals& last = archive.manifest.rehearsals;
  const backup::RestoreCost cost = CostOf(archive);
  return JsonObject()
             .Unsigned("clusterId", catalogue.cluster_id)
             .Text("timeline", backup::TimelineName(catalogue.timeline()))
             .Unsigned("bases", catalogue.bases.size())
             .Unsigned("segments", catalogue.CountSegments())
             .Unsigned("totalSize", catalogue.SizeBytes())
             .Unsigned("firstRevision", begin.revision.value())
             .Unsigned("firstIndex", begin.index.value())
             .Unsigned("firstTimeMs", begin.time_ms)
             .Unsigned("lastRevision", end.revision.value())
             .Unsigned("lastIndex", end.index.value())
             .Unsigned("lastTimeMs", end.time_ms)
             .Unsigned("wholeUntilMs", archive.WholeUntilMs())
             .Unsigned("gaps", catalogue.Gaps().size())
             .Unsigned("dailyBases", catalogue.DailyBases().size())
             .Unsigned("lost", backup::CountUnreadable(catalogue, last))
             .Text("outdated", archive.why_outdated)
             .Unsigned("restoreMs", cost.time_ms)
             .Unsigned("restoreDiskBytes", cost.disk_bytes)
             .Unsigned("rehearsalMs", last.has_failed ? last.failed_ms : last.passed_ms)
             .Bool("rehearsalPassed", !last.has_failed && last.passed_ms != 0)
             .End() +
         "\n";
}

ExitCode RunArchiveStatus(CommandContext& context) {
  auto archive = OpenNamedArchive(context);
  if (!archive.ok()) return FailForArchive(context, archive.status());
  // The leader's last check may be long ago.
  const auto lost = backup::FindLostObjects(archive->folder.get(), archive->manifest);
  if (!lost.ok()) return FailForArchive(context, lost.status());
  backup::MarkLost(*lost, &archive->manifest.catalogue);
  const auto describe = [&] {
    return archive->folder->address() +
           (archive->catalogue().key.IsNone() ? "\n  not encrypted\n" : "\n  encrypted\n") +
           DescribeArchive(*archive);
  };
  return context.Print(
      Show(context.style(), {.simple = describe, .json = [&] { return ArchiveAsJson(*archive); }}));
}

ExitCode RunArchiveVerify(CommandContext& context) {
  auto archive = OpenNamedArchive(context);
  if (!archive.ok()) return FailForArchive(context, archive.status());
  Progress progress(&context.terminal(), ProgressInBytes("verified"));
  progress.SetTotal(archive->catalogue().SizeBytes());
  const auto on_progress = [&](uint64_t bytes) {
    progress.Update(bytes);
    return interrupt::StopRequested() ? Cancelled("interrupted") : Status();
  };
  auto verified = backup::VerifyArchive(*archive, {.on_progress = on_progress});
  if (!verified.ok()) return FailForArchive(context, verified.status());
  const std::string address = archive->folder->address();
  if (!archive->why_outdated.empty() && !archive->has_left)
    verified->problems.push_back(archive->why_outdated);
  if (!verified->problems.empty()) {
    std::string words = address + " is damaged";
    for (const std::string& problem : verified->problems) words += "\n  " + problem;
    return context.Fail(ExitCode::kError, words);
  }
  // Whatever the cluster has reported as lost or damaged is repaired by now.
  backup::MarkLost({}, &archive->manifest.catalogue);
  archive->manifest.rehearsals.damaged.clear();
  const bool has_gaps = !archive->catalogue().Gaps().empty();
  context.Out(address +
              (archive->has_left ? " is consistent, but outdated\n"
               : has_gaps        ? " is consistent, but has gaps\n"
                                 : " is complete and consistent\n") +
              DescribeArchive(*archive) + "  " + std::to_string(verified->entries) + " entries\n");
  return ExitCode::kSuccess;
}

ExitCode RunArchiveDropFork(CommandContext& context) {
  if (context.flags().Text("timeline").empty()) {
    return context.Fail(ExitCode::kBadArguments,
                        "name the history to drop with --timeline; `archive status` lists them");
  }
  const auto head = ChooseNamedHead(context, {});
  if (!head.ok()) return FailForArchive(context, head.status());
  if (head->histories->heads.size() > 1 && !context.flags().Switch("yes")) {
    const backup::TimeRecord& last = head->manifest->times;
    const ExitCode answer =
        Confirm(context, "This history was last seen at " + FormatTimestamp(last.clock.time_ms) +
                             " with revision " + std::to_string(last.revision.value()) +
                             ". Nobody can restore it afterwards. Drop it?");
    if (answer != ExitCode::kSuccess) return answer;
  }
  const auto folders = backup::DropFork(*head);
  if (!folders.ok()) return FailForArchive(context, folders.status());
  std::string text =
      "A restore no longer finds the timeline " + context.flags().Text("timeline") + ".\n";
  if (!folders->empty()) text += "No other history needs these folders, so you can delete them:\n";
  for (const std::string& folder : *folders) text += "  " + folder + "\n";
  context.Out(text);
  return ExitCode::kSuccess;
}

constexpr Flag kArchiveFlags[] = {kClusterIdFlag, kTimelineFlag, kRecoveryKeyFlag, kKeyFileFlag};
constexpr std::string_view kArchiveVerifyDetails =
    "Reads every object that the archive's newest manifest lists. A gap that keeld has recorded\n"
    "is reported, but is not an error, because you can still restore to any time before or after\n"
    "it.\n";
constexpr Flag kArchiveDropForkFlags[] = {
    kClusterIdFlag,
    kTimelineFlag,
    kRecoveryKeyFlag,
    kKeyFileFlag,
    {"yes", 'y', FlagKind::kSwitch, "false", "drop the history without asking"},
};
constexpr std::string_view kArchiveDropForkDetails =
    "If somebody has started a copy of the cluster's disks, both clusters write to the archive,\n"
    "and it forks into two histories. Stop the copy, and give its --timeline. The command\n"
    "deletes only that history's manifests. A running cluster's log names its own timeline in\n"
    "event=archive_forked.\n";

const Registration kArchiveCommands(
    heading::kBackup, 20,
    {{"archive status", "<address> [options]", "Shows the time range that an archive can restore",
      RunArchiveStatus, "", kArchiveFlags},
     {"archive verify", "<address> [options]",
      "Checks every byte of an archive and that its parts fit together", RunArchiveVerify,
      kArchiveVerifyDetails, kArchiveFlags},
     {"archive drop-fork", "<address> --timeline <id>",
      "Removes the history that a copy of the cluster has left in its archive", RunArchiveDropFork,
      kArchiveDropForkDetails, kArchiveDropForkFlags}},
    "The continuous archive");

}  // namespace
}  // namespace keel::ctl
