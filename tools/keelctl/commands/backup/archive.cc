// archive status, verify, prune: the commands that work on an archive and need no member.
#include <algorithm>
#include <optional>
#include <tuple>

#include "backup/archive/archive_reader.h"
#include "backup/archive/retention.h"
#include "backup/archive/verify.h"
#include "backup/crypt.h"
#include "backup/snapshot_reader.h"
#include "base/timestamp.h"
#include "net/io/system_clock.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/backup/archive_words.h"
#include "tools/keelctl/commands/backup/key_file.h"
#include "tools/keelctl/commands/backup/places.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

using backup::ArchiveReport;
using backup::Catalogue;

// An open archive and the key to read it.
struct OpenArchive {
  std::string directory;
  std::string key;
  std::unique_ptr<backup::ObjectStore> store;
  Catalogue catalogue;
  bool is_encrypted = false;  // SurveyArchives() sets it
};

Result<std::unique_ptr<OpenArchive>> OpenNamedArchive(const Context& context) {
  if (context.words().size() != 1) {
    return InvalidArgument(
        std::string(context.command().name) +
        " requires one argument: the address of the archive (keeld's --archive)");
  }
  auto named = std::make_unique<OpenArchive>();
  KEEL_ASSIGN_OR_RETURN(named->key, KeyOf(context));
  KEEL_ASSIGN_OR_RETURN(named->store, OpenArchiveAt(context, context.words()[0]));
  named->directory = named->store->address();
  KEEL_ASSIGN_OR_RETURN(named->catalogue, backup::ListCatalogue(named->store.get()));
  return named;
}

// Formats a position in the log. Entries before the first write have no time.
std::string At(Index index, uint64_t time_ms) {
  return "index " + std::to_string(index.value()) + ", " +
         (time_ms == 0 ? "before the first write" : FormatTimestamp(time_ms));
}

std::string GapText(const backup::ArchiveGap& gap) {
  if (gap.IsOpen()) {
    return "gap: it begins at index " + std::to_string(gap.missing.first.value()) +
           ", and there is no base after it yet; no moment after " +
           FormatTimestamp(gap.begins_ms) + " can be restored";
  }
  return "gap: indexes " + std::to_string(gap.missing.first.value()) + " to " +
         std::to_string(gap.missing.last.value()) + " are missing; no moment from " +
         FormatTimestamp(gap.begins_ms) + " until before " + FormatTimestamp(gap.ends_ms) +
         " can be restored";
}

Result<backup::Segment> Open(OpenArchive* named, const backup::SegmentObject& object) {
  return backup::ReadSegment({.store = named->store.get(), .key = named->key}, object);
}

// Reads only the last segment of each continuous part of the archive.
Result<ArchiveReport> SurveyArchives(OpenArchive* named) {
  ArchiveReport report;
  const Catalogue& catalogue = named->catalogue;
  report.bases = catalogue.old_bases.size() + catalogue.bases.size();
  report.segments = catalogue.segments.size();
  report.size_bytes = catalogue.size_bytes;
  if (catalogue.bases.empty()) return NotFound(named->directory + " contains no base");
  report.BeginWith(catalogue.bases.front());
  bool is_gap_open = false;
  for (const backup::IndexRange& covered_range : catalogue.CoveredRanges()) {
    const Index before = covered_range.first.Prev();
    if (before > report.end.index) {
      // A gap ends at the next base, because no restore can use the segments before that.
      const auto base =
          std::ranges::lower_bound(catalogue.bases, before, {}, &backup::BaseObject::index);
      if (base == catalogue.bases.end()) {
        is_gap_open = true;
        break;
      }
      if (base->index > covered_range.last) continue;
      report.EndWith(*base);
    }
    KEEL_ASSIGN_OR_RETURN(const backup::Segment segment,
                          Open(named, catalogue.ChainBehind(before).back()));
    report.end = segment.trailer.last;
  }
  report.EndWith(catalogue.bases.back());
  if (is_gap_open || catalogue.HasGapNote(report.end.index)) report.EndOpen();
  report.whole_until_ms = report.end.time_ms;
  KEEL_ASSIGN_OR_RETURN(const auto tip, backup::ReadTip(named->store.get(), catalogue));
  const auto header = backup::ReadFileHeader(named->store.get(), catalogue.Newest()->name);
  if (!header.ok()) return header.status().WithContext(catalogue.Newest()->name);
  // An archive without segments has not needed the key so far.
  if (!named->key.empty()) {
    const auto cipher = backup::OpenCipher({.file = catalogue.Newest()->name,
                                            .key = named->key,
                                            .is_encrypted = header->is_encrypted,
                                            .salt = header->salt,
                                            .key_check = header->key_check});
    KEEL_RETURN_IF_ERROR(cipher.status());
  }
  report.cluster_id = header->cluster_id;
  named->is_encrypted = header->is_encrypted;
  if (tip.has_value()) report.ApplyTip(*tip);
  return report;
}

const backup::RehearsalObject* LastRehearsal(const Catalogue& catalogue) {
  const auto& [passed, failed] = std::tie(catalogue.passed_rehearsal, catalogue.failed_rehearsal);
  if (failed.has_value() && (!passed.has_value() || passed->stamp < failed->stamp)) return &*failed;
  return passed.has_value() ? &*passed : nullptr;
}

std::string Findings(const ArchiveReport& report, const Catalogue& catalogue) {
  std::string text = "  cluster " + Hex(report.cluster_id, 1) + ": " +
                     std::to_string(report.bases) + " bases, " + std::to_string(report.segments) +
                     " segments, " + HumanBytes(report.size_bytes) + "\n  from revision " +
                     std::to_string(report.begin.revision.value()) + ", " +
                     At(report.begin.index, report.begin.time_ms) + "\n  to " +
                     At(report.end.index, report.end.time_ms) + ", complete until " +
                     FormatTimestamp(report.whole_until_ms) + "\n";
  for (const auto& gap : report.gaps) text += "  " + GapText(gap) + "\n";
  for (const backup::BaseObject& base : catalogue.old_bases) {
    text += "  daily base: revision " + std::to_string(base.revision.value()) + ", " +
            At(base.index, base.time_ms) + "\n";
  }
  if (catalogue.parent.has_value()) {
    text += "  restored from revision " + std::to_string(catalogue.parent->revision.value()) +
            " of the cluster " + Hex(catalogue.parent->cluster_id, 1) +
            ", whose archive has the earlier moments\n";
  }
  if (const backup::RehearsalObject* rehearsal = LastRehearsal(catalogue)) {
    text += std::string("  the last rehearsal ") + (rehearsal->has_passed ? "passed" : "FAILED") +
            " at " + FormatTimestamp(rehearsal->stamp.written_ms) + ", with revision " +
            std::to_string(rehearsal->revision.value()) + "\n";
  }
  return text;
}

std::string Json(const ArchiveReport& report, const Catalogue& catalogue) {
  const backup::RehearsalObject* const rehearsal = LastRehearsal(catalogue);
  const auto lost = catalogue.LostAfter(report.end.index);
  return JsonObject()
             .Unsigned("clusterId", report.cluster_id)
             .Unsigned("bases", report.bases)
             .Unsigned("segments", report.segments)
             .Unsigned("totalSize", report.size_bytes)
             .Unsigned("firstRevision", report.begin.revision.value())
             .Unsigned("firstIndex", report.begin.index.value())
             .Unsigned("firstTimeMs", report.begin.time_ms)
             .Unsigned("lastIndex", report.end.index.value())
             .Unsigned("lastTimeMs", report.end.time_ms)
             .Unsigned("wholeUntilMs", report.whole_until_ms)
             .Unsigned("gaps", report.gaps.size())
             .Unsigned("dailyBases", catalogue.old_bases.size())
             .Unsigned("lostEntries", lost.has_value() ? lost->last - report.end.index : 0)
             .Unsigned("rehearsalMs", rehearsal == nullptr ? 0 : rehearsal->stamp.written_ms)
             .Raw("rehearsalPassed",
                  rehearsal != nullptr && rehearsal->has_passed ? "true" : "false")
             .End() +
         "\n";
}

}  // namespace

ExitCode RunArchiveStatus(Context& context) {
  const auto named = OpenNamedArchive(context);
  if (!named.ok()) return FailForArchive(context, named.status());
  const auto report = SurveyArchives(named->get());
  if (!report.ok()) return FailForArchive(context, report.status());
  const std::string lost = backup::DescribeLostEnd((*named)->catalogue, report->end);
  const bool ends_with_gap = !report->gaps.empty() && report->gaps.back().IsOpen();
  if (!lost.empty() && !ends_with_gap) context.terminal().Note("warning: " + lost);
  return context.Print(
      Show(context.style(), {.simple =
                                 [&] {
                                   return (*named)->directory + "\n" +
                                          ((*named)->is_encrypted ? "  encrypted\n"
                                                                  : "  not encrypted\n") +
                                          Findings(*report, (*named)->catalogue);
                                 },
                             .json = [&] { return Json(*report, (*named)->catalogue); }}));
}

ExitCode RunArchiveVerify(Context& context) {
  const auto named = OpenNamedArchive(context);
  if (!named.ok()) return FailForArchive(context, named.status());
  Progress progress(&context.terminal(), BytesOf("verified"));
  progress.SetTotal((*named)->catalogue.size_bytes);
  const auto report = backup::VerifyArchive(
      {.store = (*named)->store.get(), .key = (*named)->key, .on_progress = [&](uint64_t bytes) {
         progress.Update(bytes);
         return interrupt::StopRequested() ? Cancelled("interrupted") : Status();
       }});
  if (!report.ok()) return FailForArchive(context, report.status());
  if (!report->problems.empty()) {
    std::string words = (*named)->directory + " is damaged";
    for (const std::string& problem : report->problems) words += "\n  " + problem;
    return context.Fail(ExitCode::kError, words);
  }
  context.Out(
      (*named)->directory +
      (report->gaps.empty() ? " is complete and consistent\n" : " is consistent, but has gaps\n") +
      Findings(*report, (*named)->catalogue) + "  " + std::to_string(report->entries) +
      " entries\n");
  return ExitCode::kSuccess;
}

ExitCode RunArchivePrune(Context& context) {
  const auto named = OpenNamedArchive(context);
  if (!named.ok()) return FailForArchive(context, named.status());
  const uint64_t keep_ms = context.flags().DurationUs("keep") / 1000;
  const uint64_t now_ms = net::SystemClock().WallMs();
  const uint64_t from_ms = now_ms - std::min(now_ms, keep_ms);
  const backup::VerifyOptions archive{.store = (*named)->store.get(), .key = (*named)->key};
  Status unreadable;
  const auto is_intact = [&](const backup::BaseObject& base) {
    const Status checked = backup::CheckBase(archive, base).status();
    if (checked.code() == Code::kDataLoss) {
      context.terminal().Note(std::string(checked.message()) + ": keeping an older base");
    } else if (!checked.ok()) {
      unreadable = checked;
    }
    return checked.ok();
  };
  const auto daily_bases = static_cast<size_t>(context.flags().Integer("daily-bases"));
  const auto plan = backup::PlanPrune({.store = archive.store,
                                       .from_ms = from_ms,
                                       .daily_bases = daily_bases,
                                       .is_intact = is_intact},
                                      (*named)->catalogue);
  if (!plan.ok()) return FailForArchive(context, plan.status());
  if (!unreadable.ok()) return FailForArchive(context, unreadable);
  if (interrupt::StopRequested()) return context.Fail(ExitCode::kInterrupted, "interrupted");
  const bool is_dry = context.flags().Switch("dry-run");
  if (is_dry) {
    for (const std::string& name : plan->names) context.Out(name + "\n");
  } else if (const Status pruned = backup::Prune(archive.store, *plan, {.written_ms = now_ms});
             !pruned.ok()) {
    return FailForArchive(context, pruned);
  }
  context.Out(std::to_string(plan->names.size()) +
              (is_dry ? " objects would be removed" : " objects were removed") +
              "; every archived moment from " + FormatTimestamp(from_ms) +
              " on can still be restored\n");
  return ExitCode::kSuccess;
}

}  // namespace keel::ctl
