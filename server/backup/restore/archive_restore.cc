#include "server/backup/restore/archive_restore.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "base/numbers.h"
#include "base/timestamp.h"
#include "server/backup/archive/archive_reader.h"
#include "server/backup/archive/check.h"
#include "server/backup/archive/verify.h"
#include "server/backup/restore/replay.h"
#include "server/backup/restore/staging_directory.h"

namespace keel::restore {

namespace {

std::string DescribeMoment(Revision revision, uint64_t time_ms) {
  return "revision " + std::to_string(revision.value()) + ", " + FormatTimestamp(time_ms);
}

// Judges a target that lies at or beyond the end of the entries after the plan's base.
Status CheckEnd(const RestorePlan& plan, Revision end_revision) {
  const backup::Archive& archive = *plan.archive;
  const backup::Catalogue& catalogue = archive.catalogue();
  const Target& target = plan.target;
  const backup::ArchivePosition end = catalogue.EndAfter(*plan.bases.front());
  const std::string at = DescribeMoment(end_revision, end.time_ms);
  if (plan.bases.front() != &catalogue.bases.back() &&
      catalogue.bases.back().at.index > end.index) {
    return OutOfRange("the archive has a gap after " + at +
                      ": the time until the next base cannot be restored; choose a moment before "
                      "or after the gap (keelctl archive status shows both ends)");
  }
  const std::string use_revision = "restore revision " + std::to_string(end_revision.value()) +
                                   " (keelctl: --to; keeld: --restore-to-revision)";
  if (target.kind == Target::Kind::kLatest) {
    if (archive.why_outdated.empty()) return {};
    return OutOfRange("the archive lacks the newest writes: " + archive.why_outdated +
                      ". It reaches " + at + "; to get this old state all the same, " +
                      use_revision);
  }
  // The manifest may know of a jump whose entries are not archived yet. And the entries in a gap
  // may have the same millisecond as the last one before it.
  const bool is_in_span = target.kind == Target::Kind::kTime && end.index > target.span.after;
  if (is_in_span && target.time_ms + (catalogue.is_cut_off ? 1 : 0) <= archive.WholeUntilMs())
    return {};
  const std::string use_latest = archive.why_outdated.empty()
                                     ? "restore the newest moment (keelctl: leave out --to; keeld: "
                                       "remove --restore-to-time and --restore-to-revision)"
                                     : use_revision;
  if (catalogue.is_cut_off) {
    return OutOfRange("the archive has a gap after " + at +
                      ", and there is no base after it yet; choose a moment before it, or " +
                      use_latest);
  }
  return OutOfRange("the archive ends before the target, at " + at +
                    (archive.why_outdated.empty() ? "" : " (" + archive.why_outdated + ")") + ": " +
                    use_latest);
}

// A leader that was far behind has not recorded the revision of each segment. Only a replay then
// shows whether the archive reaches the target.
bool IsSurelyAfterEnd(const backup::Archive& archive, Revision target, Index end) {
  const backup::TimeRecord& known = archive.manifest.times;
  if (known.index >= end) return target > known.revision;
  if (archive.after_manifest.empty()) return false;
  const auto last = backup::ReadSegment(archive, archive.after_manifest.back());
  return last.ok() && !last->trailer.revision.IsNone();
}

Result<std::unique_ptr<kv::Engine>> Unpack(const backup::Archive& archive, const backup::Base& base,
                                           const RestoreOptions& options, const std::string& root) {
  KEEL_ASSIGN_OR_RETURN(const auto file, backup::OpenBase(archive, base));
  KEEL_ASSIGN_OR_RETURN(BuiltState built, BuildState(options, file.get(), root));
  KEEL_RETURN_IF_ERROR(backup::CheckBaseState(base, built.findings.state));
  return std::move(built.engine);
}

Result<RestoredPoint> ReplayAfter(const RestorePlan& plan, const backup::Base& base,
                                  const RestoreOptions& options,
                                  std::unique_ptr<kv::Engine> engine) {
  const backup::Catalogue& catalogue = plan.archive->catalogue();
  const std::span<const backup::Run> runs = catalogue.RunsAfter(base.at.index);
  backup::ArchiveReader reader(*plan.archive, runs);
  std::vector<kv::ChainHash> checkpoints{catalogue.checkpoint};
  for (const backup::Base& other : catalogue.bases)
    checkpoints.push_back({other.at.index, other.at.state_hash});
  const auto on_progress = [&] {
    if (!options.on_progress) return Status();
    // The log counts after the base, and a target may end it early.
    uint64_t total_bytes = base.size_bytes;
    for (const backup::Run& run : catalogue.StretchOf(base).runs) total_bytes += run.size_bytes;
    const uint64_t done_bytes = base.size_bytes + reader.bytes_read();
    return options.on_progress({done_bytes, std::max(done_bytes, total_bytes)});
  };
  KEEL_ASSIGN_OR_RETURN(const Replayed replayed, Replay({.engine = std::move(engine),
                                                         .version_max = options.version_max,
                                                         .target = plan.target,
                                                         .reader = &reader,
                                                         .checkpoints = std::move(checkpoints),
                                                         .skips_hash_check = plan.skips_hash_check,
                                                         .on_progress = on_progress}));
  if (plan.target.kind == Target::Kind::kRevision && !replayed.met_target)
    KEEL_RETURN_IF_ERROR(CheckEnd(plan, replayed.state.revision));
  if (plan.target.kind == Target::Kind::kTime && replayed.state.revision <= Revision(1)) {
    return OutOfRange("no key had been written at " + FormatTimestamp(plan.target.time_ms) +
                      ": choose a later moment");
  }
  return RestoredPoint{.at = backup::BasePosition::Of(replayed.state),
                       .entries = replayed.entries,
                       .checked = replayed.checked};
}

}  // namespace

Result<RestorePlan> PlanRestore(const backup::Archive& archive, const Target& target,
                                const Clock& clock) {
  const backup::Catalogue& catalogue = archive.catalogue();
  RestorePlan plan{.archive = &archive, .target = target, .warnings = archive.warnings};
  if (target.kind == Target::Kind::kTime) {
    KEEL_ASSIGN_OR_RETURN(plan.target, FindTimeTarget(target.time_ms, archive, clock));
  }
  KEEL_ASSIGN_OR_RETURN(plan.bases, BasesBefore(plan.target, catalogue));
  const backup::Base& base = *plan.bases.front();
  // No entries follow a daily base, so it is the target.
  if (base.at.index < catalogue.start)
    plan.target = {.kind = Target::Kind::kRevision, .revision = base.at.revision};
  const std::span<const backup::Run> runs = catalogue.RunsAfter(base.at.index);
  const Revision end_revision = runs.empty() ? base.at.revision : runs.back().revision;
  const backup::ArchivePosition end = catalogue.EndAfter(base);
  plan.cost = backup::EstimateRestore(catalogue.StretchOf(base), archive.manifest.rehearsals);
  if (plan.target.kind == Target::Kind::kRevision) {
    plan.moment = "revision " + std::to_string(plan.target.revision.value());
    if (plan.target.revision > end_revision) {
      const Status missed = CheckEnd(plan, end_revision);
      if (IsSurelyAfterEnd(archive, plan.target.revision, end.index)) return missed;
      plan.warnings.push_back("the restore will probably fail: " + std::string(missed.message()));
    }
  } else if (plan.target.kind == Target::Kind::kTime) {
    plan.moment = "the state of " + FormatTimestamp(target.time_ms);
    if (plan.target.IncludesByTime(end.index, end.time_ms))
      KEEL_RETURN_IF_ERROR(CheckEnd(plan, end_revision));
  } else {
    KEEL_RETURN_IF_ERROR(CheckEnd(plan, end_revision));
    plan.moment = "the newest state, which is " + DescribeMoment(end_revision, end.time_ms);
    if (catalogue.is_cut_off) {
      plan.warnings.push_back("later writes were not archived, so the archive reaches only " +
                              FormatTimestamp(end.time_ms));
    }
  }
  return plan;
}

Status CheckPlannedObjects(RestorePlan* plan) {
  const backup::Archive& archive = *plan->archive;
  KEEL_ASSIGN_OR_RETURN(const auto lost, FindLostObjects(archive.folder.get(), archive.manifest));
  const auto base = std::ranges::find_if(
      plan->bases, [&lost](const auto* one) { return std::ranges::count(lost, one->id()) == 0; });
  if (base == plan->bases.end()) return backup::ReportMissing(plan->bases.front()->id());
  if (archive.manifest.rehearsals.IsDamaged((*base)->id())) {
    plan->warnings.push_back("a rehearsal has found that " + (*base)->id().Path() +
                             " is damaged, so the restore needs an older base, or fails");
  }
  for (const backup::Run& run : archive.catalogue().RunsAfter((*base)->at.index)) {
    if (archive.manifest.rehearsals.IsDamaged(run.id())) {
      plan->warnings.push_back("a rehearsal has found a damaged segment, so a moment after " +
                               FormatTimestamp(run.begin.time_ms) + " may fail");
    }
    const auto needed = std::ranges::find_if(lost, std::bind_front(&backup::Run::Has, &run));
    if (needed == lost.end()) continue;
    if (plan->target.kind == Target::Kind::kLatest) {
      return DataLoss(std::string(backup::ReportMissing(*needed).message()) +
                      "; a restore without --dry-run names the last revision before it");
    }
    plan->warnings.push_back(needed->Path() + " is missing, so a moment after " +
                             FormatTimestamp(run.begin.time_ms) + " may fail");
  }
  return {};
}

Result<RestoredPoint> RebuildState(const RestorePlan& plan, const RestoreOptions& options,
                                   const std::string& root) {
  std::vector<std::string> damaged_bases;
  for (const backup::Base* base : plan.bases) {
    auto engine = Unpack(*plan.archive, *base, options, root);
    const Status unpacked = engine.status();
    auto point = engine.ok() ? ReplayAfter(plan, *base, options, *std::move(engine)) : unpacked;
    if (point.ok()) {
      point->damaged_bases = std::move(damaged_bases);
      return point;
    }
    RemoveTree(options.files, root);
    if (unpacked.code() != Code::kDataLoss) return point;
    damaged_bases.emplace_back(unpacked.message());
  }
  return DataLoss(damaged_bases.front());
}

Builder BuilderOfArchive(const RestorePlan& plan, RestoredPoint* point) {
  return
      [&plan, point](const RestoreOptions& options, const std::string& root) -> Result<OldState> {
        KEEL_RETURN_IF_ERROR(
            CheckEncryptionAtRest(options, plan.archive->catalogue().has_encryption_at_rest));
        KEEL_ASSIGN_OR_RETURN(*point, RebuildState(plan, options, root));
        return OldState{plan.archive->catalogue().cluster_id, HexNumber(point->at.state_hash)};
      };
}

}  // namespace keel::restore
