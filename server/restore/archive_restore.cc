#include "server/restore/archive_restore.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "backup/archive/archive_reader.h"
#include "backup/archive/position_record.h"
#include "backup/archive/report.h"
#include "backup/crypt.h"
#include "base/coding.h"
#include "base/timestamp.h"
#include "server/restore/parts.h"
#include "server/restore/replay.h"
#include "server/restore/staging_directory.h"

namespace keel::restore {

namespace {

// Members that are restored on different machines must compute the same cluster id, so it depends
// only on the restored state.
std::string SumOf(uint64_t cluster_id, const kv::StoreState& state) {
  std::string bytes;
  for (const uint64_t number : {cluster_id, state.applied.value(), state.applied_term.value(),
                                state.revision.value(), state.chain_hash}) {
    AppendFixed64(&bytes, number);
  }
  backup::Sha256 sum;
  sum.Add(bytes);
  return sum.Finish();
}

class Restoration {
 public:
  Restoration(const ArchiveRestoreOptions& options, std::string root)
      : member_(options.member),
        store_(options.archive),
        target_(options.target),
        root_(std::move(root)) {}

  Result<RestoredPoint> Run() {
    KEEL_ASSIGN_OR_RETURN(catalogue_, backup::ListCatalogue(store_));
    if (target_.kind == Target::Kind::kTime) {
      const TimeSearch search{.source = {.store = store_, .key = member_.key},
                              .catalogue = &catalogue_,
                              .clock = member_.clock,
                              .on_progress = [this] {
                                return member_.on_progress ? member_.on_progress({}) : Status();
                              }};
      KEEL_ASSIGN_OR_RETURN(target_, FindTimeTarget(target_.time_ms, search));
    }
    KEEL_ASSIGN_OR_RETURN(const auto bases, BasesBefore(target_, catalogue_));
    // No entries follow an old base, so it is the target.
    if (catalogue_.BaseAt(bases.front().index) == nullptr) {
      target_ = {.kind = Target::Kind::kRevision, .revision = bases.front().revision};
    }
    std::vector<std::string> damaged_bases;
    Status failure;
    for (const backup::BaseObject& base : bases) {
      base_ = &base;
      base_is_damaged_ = false;
      auto point = RestoreFromBase();
      if (point.ok()) {
        point->damaged_bases = std::move(damaged_bases);
        return point;
      }
      RemoveTree(member_.files, root_);
      // Report the damage of the newest base, and not that an older base cannot reach the target
      // either.
      const Code code = point.status().code();
      if (failure.ok() || (code != Code::kDataLoss && code != Code::kOutOfRange)) {
        failure = point.status();
      }
      if (!base_is_damaged_) break;
      damaged_bases.emplace_back(point.status().message());
    }
    return failure;
  }

 private:
  Result<RestoredPoint> RestoreFromBase() {
    const auto source = backup::SnapshotFileReader::Open(store_, base_->name, member_.key);
    KEEL_RETURN_IF_ERROR(NoteDamage(source.status()));
    cluster_id_ = (*source)->summary().cluster_id;
    KEEL_RETURN_IF_ERROR(CheckSegments());
    auto base = Unpack(source->get(), root_);
    KEEL_RETURN_IF_ERROR(NoteDamage(base.status()));
    KEEL_ASSIGN_OR_RETURN(const Replayed replayed, ReplayBehind(*std::move(base)));
    if (target_.kind == Target::Kind::kTime && replayed.state.revision <= Revision(1)) {
      return OutOfRange("no key had been written at " + FormatTimestamp(target_.time_ms) +
                        ": choose a later moment");
    }
    return RestoredPoint{.old_cluster_id = cluster_id_,
                         .sum = SumOf(cluster_id_, replayed.state),
                         .index = replayed.state.applied,
                         .term = replayed.state.applied_term,
                         .old_revision = replayed.state.revision,
                         .time_ms = replayed.time_ms,
                         .entries = replayed.entries,
                         .warning = warning_};
  }

  // Adds the base's name to an error from reading the base, and records whether the base is
  // damaged.
  Status NoteDamage(const Status& status) {
    base_is_damaged_ = status.code() == Code::kDataLoss;
    const bool is_named = status.message().find(base_->name) != std::string_view::npos;
    return base_is_damaged_ && !is_named ? status.WithContext(base_->name) : status;
  }
  [[nodiscard]] backup::ArchiveReader Reader() {
    return backup::ArchiveReader(
        {.store = store_,
         .key = member_.key,
         .cluster_id = cluster_id_,
         .catalogue = &catalogue_,
         .base = {.index = base_->index, .term = base_->term, .time_ms = base_->time_ms}});
  }

  // Checks the segments before a large base is unpacked. For a revision as the target, only the
  // replay shows which segments are needed.
  Status CheckSegments() {
    const Target& target = target_;
    if (target.kind == Target::Kind::kRevision) return {};
    backup::ArchiveReader reader = Reader();
    uint64_t first_write_ms = base_->time_ms;
    while (target.kind == Target::Kind::kLatest ||
           target.IncludesByTime(reader.at().index, reader.at().time_ms)) {
      KEEL_ASSIGN_OR_RETURN(const auto entries, reader.Next());
      if (entries.empty()) break;
      if (member_.on_progress) KEEL_RETURN_IF_ERROR(member_.on_progress({}));
      // Entries before the first write have no time.
      for (size_t i = 0; first_write_ms == 0 && i < entries.size(); ++i) {
        first_write_ms = entries[i].time_ms;
      }
    }
    if (target.kind == Target::Kind::kTime && target.span.after.IsNone() &&
        first_write_ms > target.time_ms) {
      return OutOfRange("nothing had been written at " + FormatTimestamp(target.time_ms) +
                        ": the archive begins at " + FormatTimestamp(first_write_ms) +
                        "; choose a later moment");
    }
    return {};
  }

  Result<std::unique_ptr<kv::Engine>> Unpack(backup::SnapshotFileReader* source,
                                             const std::string& root) {
    KEEL_ASSIGN_OR_RETURN(BuiltState built, BuildState(member_, source, root));
    const kv::StoreState& state = built.findings.state;
    if (state.applied != base_->index || state.applied_term != base_->term ||
        state.revision != base_->revision || state.clock.time_ms != base_->time_ms) {
      return DataLoss(base_->name + ": its data does not match its name");
    }
    return std::move(built.engine);
  }

  Result<Replayed> ReplayBehind(std::unique_ptr<kv::Engine> engine) {
    backup::ArchiveReader reader = Reader();
    KEEL_ASSIGN_OR_RETURN(const Replayed replayed,
                          Replay({.engine = std::move(engine),
                                  .version_max = member_.version_max,
                                  .target = target_,
                                  .reader = &reader,
                                  .on_progress = [&] {
                                    return member_.on_progress ? member_.on_progress({}) : Status();
                                  }}));
    if (!replayed.met_target) KEEL_RETURN_IF_ERROR(CheckEnd(reader.at(), replayed));
    return replayed;
  }

  // Handles a replay that has reached the last entry before the target.
  Status CheckEnd(const backup::ArchivePosition& end, const Replayed& replayed) {
    const Target& target = target_;
    const bool has_more =
        catalogue_.Newest()->index > end.index ||
        (!catalogue_.segments.empty() && catalogue_.segments.back().last > end.index);
    const std::string at = "index " + std::to_string(end.index.value()) + ", revision " +
                           std::to_string(replayed.state.revision.value()) + ", " +
                           FormatTimestamp(replayed.time_ms);
    if (has_more) {
      return OutOfRange("the archive has a gap after " + at +
                        ": the time until the next base cannot be restored; choose a moment before "
                        "or after the gap (keelctl archive status shows both ends)");
    }
    const std::string lost = backup::DescribeLostEnd(catalogue_, end);
    const bool has_moved = catalogue_.moved > end.index;
    const std::string use_revision =
        "choose its last revision (keelctl: --to; keeld: --restore-to-revision)";
    if (target.kind == Target::Kind::kLatest && has_moved) {
      return OutOfRange("the cluster has left this archive after " + at +
                        ", so it lacks all later writes: if the setting archive got a new address, "
                        "restore from there. To get this old state all the same, " +
                        use_revision);
    }
    if (target.kind == Target::Kind::kLatest) {
      warning_ = catalogue_.HasGapNote(end.index)
                     ? "later writes were not archived, so the archive reaches only " +
                           FormatTimestamp(end.time_ms)
                     : lost;
      return {};
    }
    // The tip may know of a jump whose entries are not archived yet.
    const bool is_in_span = target.kind == Target::Kind::kTime && end.index > target.span.after;
    if (is_in_span) {
      KEEL_ASSIGN_OR_RETURN(const uint64_t whole_until_ms, WholeUntil(end));
      if (target.time_ms <= whole_until_ms) return {};
    }
    const std::string use_latest = has_moved ? use_revision
                                             : "restore everything in the archive (keelctl: use "
                                               "--latest; keeld: remove --restore-to-time "
                                               "and --restore-to-revision)";
    // The missing entries may have the same time in milliseconds as the last one.
    if (catalogue_.HasGapNote(end.index)) {
      return OutOfRange("the archive has a gap after " + at +
                        ", and there is no base after it yet; choose a moment before it, or " +
                        use_latest);
    }
    if (is_in_span && target.time_ms <= replayed.time_ms) return {};
    return OutOfRange("the archive ends before the target, at " + at +
                      (lost.empty() ? "" : " (" + lost + ")") + ": " + use_latest);
  }

  Result<uint64_t> WholeUntil(const backup::ArchivePosition& end) {
    KEEL_ASSIGN_OR_RETURN(const std::optional<backup::Tip> tip,
                          backup::ReadTip(store_, catalogue_));
    const bool fits = tip.has_value() && tip->cluster_id == cluster_id_ &&
                      tip->at.index == end.index && tip->at.term == end.term;
    return fits ? tip->whole_until_ms : 0;
  }

  const RestoreOptions& member_;
  backup::ObjectStore* const store_;
  Target target_;
  const std::string root_;
  backup::Catalogue catalogue_;
  const backup::BaseObject* base_ = nullptr;
  bool base_is_damaged_ = false;
  uint64_t cluster_id_ = 0;
  std::string warning_;
};

}  // namespace

Result<RestoredPoint> RebuildState(const ArchiveRestoreOptions& options, const std::string& root) {
  return Restoration(options, root).Run();
}

Result<RestoredPoint> RestoreArchive(const ArchiveRestoreOptions& options) {
  const RestoreOptions& member = options.member;
  KEEL_ASSIGN_OR_RETURN(const auto members, ParseInitialCluster(member.initial_cluster));
  // Check --initial-cluster before the long work.
  KEEL_RETURN_IF_ERROR(FindSelf(member, GenerateCluster(members, {})).status());
  StagingDirectory site(member.files, member.data_dir);
  KEEL_RETURN_IF_ERROR(site.Begin());
  const std::string root = site.path() + "/kv";
  KEEL_ASSIGN_OR_RETURN(RestoredPoint point, RebuildState(options, root));
  Membership membership{.cluster =
                            GenerateCluster(members, {.token = member.token,
                                                      .snapshot_sum = point.sum,
                                                      .bump_revision = member.bump_revision,
                                                      .mark_compacted = member.mark_compacted})};
  KEEL_ASSIGN_OR_RETURN(membership.self, FindSelf(member, membership.cluster));
  {
    KEEL_ASSIGN_OR_RETURN(const auto engine, OpenState(member, root));
    KEEL_RETURN_IF_ERROR(InitializeClusterState(member, &membership, engine.get()));
  }
  KEEL_RETURN_IF_ERROR(MakeMember(member, membership, site.path()));
  KEEL_RETURN_IF_ERROR(site.Complete());
  point.cluster_id = membership.cluster.id;
  point.member_id = membership.self->id.value();
  point.revision = point.old_revision + member.BumpAbove(point.old_revision);
  return point;
}

}  // namespace keel::restore
