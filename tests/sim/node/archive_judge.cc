#include "tests/sim/node/archive_judge.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "kv/engine/level_engine.h"
#include "kv/snapshot/store_directory.h"

namespace keel::nodesim {

namespace {

using restore::Target;

constexpr uint64_t kRestoresMeanwhile = 2;
constexpr uint64_t kRestoresAtEnd = 6;
// Tolerance for a clock that was set forward after the last look at the members' clocks.
constexpr uint64_t kWallSlackMs = 1'000;

std::string Name(Index index) { return "index " + std::to_string(index.value()); }

std::string Name(const Target& target) {
  if (target.kind == Target::Kind::kLatest) return "the latest";
  return target.kind == Target::Kind::kTime ? "time " + std::to_string(target.time_ms)
                                            : "revision " + std::to_string(target.revision.value());
}

std::string Describe(const backup::Catalogue& catalogue) {
  const auto is_merged = [&](const backup::SegmentObject& segment) {
    return std::ranges::any_of(catalogue.segments, [&](const backup::SegmentObject& other) {
      return other.stamp.term == segment.stamp.term && other.first == segment.first &&
             other.last < segment.last;
    });
  };
  return "well, with bases=" + std::to_string(catalogue.bases.size()) +
         " old_bases=" + std::to_string(catalogue.old_bases.size()) +
         " segments=" + std::to_string(catalogue.segments.size()) +
         " newly_merged=" + std::to_string(std::ranges::count_if(catalogue.segments, is_merged)) +
         " obsolete=" + std::to_string(catalogue.obsolete_names.size());
}

backup::ArchivePosition PositionOf(const backup::BaseObject& base) {
  return {.index = base.index, .term = base.term, .time_ms = base.time_ms};
}

}  // namespace

ArchiveJudge::CrashedArchive::CrashedArchive(const simfs::Image& its_image)
    : image(its_image),
      files(image),
      store({.files = &files, .directory = std::string(SharedArchive::kDirectory)}) {}

void ArchiveJudge::OnCommitted(std::span<const raft::Entry> entries) {
  if (options_.shared_archive->is_on()) log_.Add(entries);
}

void ArchiveJudge::Report(const std::string& what) {
  options_.checker->Report("archive", NodeId(), what);
}

void ArchiveJudge::JudgeNow() {
  simfs::Loss loss{.mode = simfs::LossMode::kEverything};
  if (prng_.OneIn(2)) {
    const auto all = options_.shared_archive->disk().Losses({.seeds = 1, .cuts_max = 4});
    loss = all[prng_.Below(all.size())];
    if (loss.mode != simfs::LossMode::kPrefix) loss.seed = prng_.Next();
  }
  (void)Judge(loss, kRestoresMeanwhile);
}

void ArchiveJudge::JudgeEnd(Index applied) {
  const Index end = Judge({.mode = simfs::LossMode::kEverything}, kRestoresAtEnd);
  Index needed = std::min(applied, log_.last());
  while (!needed.IsNone() && !log_.At(needed).has_content) needed = needed.Prev();
  if (end < needed) {
    Report("all faults have ended, but the archive ends at " + Name(end) + ", before " +
           Name(needed));
  }
}

Index ArchiveJudge::Judge(const simfs::Loss& loss, uint64_t restores) {
  (void)log_.Advance();
  CrashedArchive crashed_archive(options_.shared_archive->disk().ImageAfter(loss));
  std::string why = Survey(&crashed_archive);
  if (const std::string& name = options_.shared_archive->repeated_name(); !name.empty()) {
    why = name + " was written twice";
  }
  if (why.empty()) why = CheckPromises(&crashed_archive);
  for (uint64_t i = 0; i < restores && why.empty() && !crashed_archive.catalogue.bases.empty();
       ++i) {
    why = HoldRestore(&crashed_archive);
  }
  options_.log("archive checked after " + loss.ToString() + ": " +
               (why.empty() ? Describe(crashed_archive.catalogue) : why));
  if (!why.empty()) {
    if (const auto objects = crashed_archive.store.List(); objects.ok()) {
      for (const auto& object : *objects) options_.log("the archive holds " + object.name);
    }
  }
  if (!why.empty()) Report("after a loss of power (" + loss.ToString() + "): " + why);
  return crashed_archive.reach.empty() ? Index() : crashed_archive.reach.rbegin()->second;
}

std::string ArchiveJudge::Survey(CrashedArchive* crashed_archive) {
  const auto exists = crashed_archive->files.Exists(std::string(SharedArchive::kDirectory));
  if (!exists.ok() || !*exists) return "";
  const auto objects = crashed_archive->store.List();
  if (!objects.ok()) return objects.status().ToString();
  crashed_archive->catalogue = backup::Catalogue::Of(*objects);
  if (objects->empty()) return "";
  const backup::VerifyOptions options{.store = &crashed_archive->store,
                                      .key = options_.shared_archive->profile().key};
  const auto report = backup::VerifyArchive(options);
  if (!report.ok()) return report.status().ToString();
  if (!report->problems.empty()) return report->problems.front();
  crashed_archive->report = *report;
  const Status rehearsed = backup::CheckNoSegmentsAreLost(options, crashed_archive->catalogue, 0);
  if (!rehearsed.ok()) return "a rehearsal would fail: " + rehearsed.ToString();
  for (const backup::BaseObject& base : crashed_archive->catalogue.old_bases) {
    if (!MatchesLog(base)) return base.name + " does not match the committed log";
  }
  Index covered;
  for (const backup::BaseObject& base : crashed_archive->catalogue.bases) {
    if (base.index >= covered || crashed_archive->reach.empty()) {
      if (std::string why = CheckEntries(crashed_archive, base); !why.empty()) return why;
      covered = crashed_archive->reach[base.index];
    }
    crashed_archive->reach[base.index] = covered;
  }
  return "";
}

bool ArchiveJudge::MatchesLog(const backup::BaseObject& base) const {
  return base.index <= log_.last() && log_.At(base.index).time_ms == base.time_ms &&
         log_.At(base.index).revision == base.revision;
}

// Checks that the archive holds each committed entry after the base exactly once and unchanged.
std::string ArchiveJudge::CheckEntries(CrashedArchive* crashed_archive,
                                       const backup::BaseObject& base) {
  backup::ArchiveReader reader({.store = &crashed_archive->store,
                                .key = options_.shared_archive->profile().key,
                                .cluster_id = SharedArchive::kCluster,
                                .catalogue = &crashed_archive->catalogue,
                                .base = PositionOf(base)});
  Index at = base.index;
  if (!MatchesLog(base)) return base.name + " does not match the committed log";
  while (true) {
    const auto entries = reader.Next();
    if (!entries.ok()) return entries.status().ToString();
    if (entries->empty()) break;
    for (const backup::ArchivedEntry& archived : *entries) {
      at = at.Next();
      if (at > log_.last()) return Name(at) + " is archived, but was never committed";
      const raft::Entry& entry = log_.Entry(at);
      const bool is_same = archived.kind == static_cast<uint8_t>(entry.kind) &&
                           archived.term == entry.term && archived.payload == entry.payload.view();
      if (!is_same) return Name(at) + " differs between the archive and the committed log";
      if (archived.time_ms != log_.At(at).time_ms)
        return Name(at) + " has another time in the archive";
    }
  }
  crashed_archive->reach[base.index] = at;
  return "";
}

// Checks that every completed base and every entry that members were allowed to delete is in the
// archive, or in a gap that the archive records.
std::string ArchiveJudge::CheckPromises(CrashedArchive* crashed_archive) {
  const auto& bases = crashed_archive->catalogue.bases;
  const SharedArchive& shared_archive = *options_.shared_archive;
  const Index first = bases.empty() ? Index() : bases.front().index;
  const uint64_t retention_ms = shared_archive.profile().retention_ms;
  const bool may_prune =
      !bases.empty() && retention_ms != 0 &&
      bases.front().stamp.written_ms + retention_ms <= shared_archive.wall_ms_max() + kWallSlackMs;
  for (const Index base : shared_archive.bases()) {
    if (crashed_archive->catalogue.BaseAt(base) != nullptr || (base < first && may_prune)) continue;
    return "the base at " + Name(base) + " was completed, but is missing";
  }
  const std::set<Index> dead_ends = DeadEnds(*crashed_archive);
  for (const backup::ArchiveGap& gap : crashed_archive->report.gaps) {
    const Index behind = gap.missing.first.Prev();
    // The entries that lead to the newest base may not be written yet.
    const bool is_new = gap.missing.last == bases.back().index &&
                        crashed_archive->reach.at(bases.back().index) == bases.back().index;
    if (is_new || dead_ends.contains(behind) || crashed_archive->catalogue.HasGapNote(behind))
      continue;
    return "the gap from " + Name(gap.missing.first) + " on is not recorded in the archive";
  }
  const Index marked = options_.shared_archive->marked();
  if (bases.empty()) {
    return marked.IsNone() ? ""
                           : "the archive is empty, but members were allowed to delete log entries";
  }
  for (auto base = bases.begin(); base != bases.end();) {
    const Index end = crashed_archive->reach.at(base->index);
    if (end >= marked || base->index >= marked) break;
    if (!dead_ends.contains(end) && !crashed_archive->catalogue.HasGapNote(end)) {
      return "members were allowed to delete log entries up to " + Name(marked) +
             ", but the archive ends at " + Name(end);
    }
    base = std::ranges::upper_bound(bases, end, {}, &backup::BaseObject::index);
  }
  return "";
}

// Returns the ends of the chains that nobody continues, at the archive's beginning or inside a
// recorded gap. When a leader is deposed, both leaders may each make a base. The abandoned base may
// have entries only if it came too late for the successor to see it.
std::set<Index> ArchiveJudge::DeadEnds(const CrashedArchive& crashed_archive) const {
  std::set<Index> dead_ends;
  bool is_reported = true;
  Index end;
  for (const backup::BaseObject& base : crashed_archive.catalogue.bases) {
    if (base.index <= end) continue;
    end = crashed_archive.reach.at(base.index);
    const bool is_late = options_.shared_archive->late_bases().contains(base.index) &&
                         log_.Entry(end).term <= base.stamp.term;
    if (is_reported && (end == base.index || is_late)) {
      dead_ends.insert(end);
    } else {
      is_reported = crashed_archive.catalogue.HasGapNote(end);
    }
  }
  return dead_ends;
}

Target ArchiveJudge::PickTarget(const backup::Catalogue& catalogue) {
  // tests/unit/kv/log_time_test.cc checks which times a jump leaves usable.
  const bool is_by_time = prng_.OneIn(2) && !log_.HasTimeJumped();
  if (!catalogue.old_bases.empty() && prng_.OneIn(3)) {
    const backup::BaseObject& base = catalogue.old_bases[prng_.Below(catalogue.old_bases.size())];
    return {.kind = is_by_time ? Target::Kind::kTime : Target::Kind::kRevision,
            .time_ms = base.time_ms,
            .revision = base.revision};
  }
  if (prng_.OneIn(6)) return {};
  const Index at(prng_.Between(1, log_.last().value()));
  const CommittedLog::LogPoint& point = log_.At(at);
  if (!is_by_time) return {.kind = Target::Kind::kRevision, .revision = point.revision};
  // Pick the millisecond before a commit, the one of the commit, or the one after it.
  const uint64_t time_ms = point.time_ms + prng_.Below(3);
  return {.kind = Target::Kind::kTime, .time_ms = time_ms - std::min<uint64_t>(time_ms, 1)};
}

const backup::BaseObject* ArchiveJudge::BaseFor(const CrashedArchive& crashed_archive,
                                                const Target& target) {
  const backup::BaseObject* found = nullptr;
  for (const backup::BaseObject& base : crashed_archive.catalogue.bases) {
    const bool is_before = target.kind == Target::Kind::kLatest ||
                           (target.kind == Target::Kind::kTime ? base.time_ms <= target.time_ms
                                                               : base.revision <= target.revision);
    if (is_before) found = &base;
  }
  for (const backup::BaseObject& base : crashed_archive.catalogue.old_bases) {
    const bool is_at = target.kind == Target::Kind::kTime ? base.time_ms == target.time_ms
                                                          : base.revision == target.revision;
    if (found == nullptr && is_at) found = &base;
  }
  return found;
}

std::string ArchiveJudge::HoldRestore(CrashedArchive* crashed_archive) {
  const Target target = PickTarget(crashed_archive->catalogue);
  const backup::BaseObject* const base = BaseFor(*crashed_archive, target);
  bool must = base != nullptr;
  Index reach = must ? base->index : Index();
  if (crashed_archive->reach.contains(reach)) {
    reach = crashed_archive->reach.at(reach);
    const CommittedLog::LogPoint& end = log_.At(reach);
    if (target.kind == Target::Kind::kTime) {
      must = end.time_ms > target.time_ms && log_.HasWriteBy(target.time_ms);
    }
    if (target.kind == Target::Kind::kRevision) must = end.revision >= target.revision;
  }
  ++restores_;
  simfs::SimulatedFileSystem files(crashed_archive->image);
  const auto point =
      restore::RestoreArchive({.member = {.files = &files,
                                          .clock = options_.clock,
                                          .key = options_.shared_archive->profile().key,
                                          .name = "a",
                                          .data_dir = "/point",
                                          .initial_cluster = "a=http://h:1",
                                          .token = "t",
                                          .version_max = node::kClusterVersionMax + 1},
                               .archive = &crashed_archive->store,
                               .target = target});
  std::string why;
  if (point.ok()) {
    why = base == nullptr ? "the restore succeeded although no base is old enough"
                          : Compare(&files, {target, reach}, *point);
  } else if (must || point.status().code() != Code::kOutOfRange) {
    why = point.status().ToString();
  }
  return why.empty() ? "" : "restoring " + Name(target) + ": " + why;
}

std::string ArchiveJudge::Compare(FileSystem* files, const Wanted& wanted,
                                  const restore::RestoredPoint& point) {
  const Target& target = wanted.target;
  Index expected = wanted.end;
  if (target.kind != Target::Kind::kLatest) {
    const auto is_behind = [&](Index at) {
      return target.kind == Target::Kind::kTime ? log_.At(at).time_ms > target.time_ms
                                                : log_.At(at).revision > target.revision;
    };
    while (is_behind(expected)) expected = expected.Prev();
  }
  const Revision revision = log_.At(expected).revision;
  if (point.old_revision != revision || point.index > expected) {
    return "the restore gave revision " + std::to_string(point.old_revision.value()) + " and " +
           Name(point.index) + " instead of " + std::to_string(revision.value()) + " and " +
           Name(expected);
  }
  const auto directory = kv::StoreDirectory::Open(files, "/point/kv");
  if (!directory.ok()) return directory.status().ToString();
  const auto engine = kv::LevelEngine::Open({.files = files, .directory = directory->active()});
  if (!engine.ok()) return engine.status().ToString();
  const auto store = kv::Store::Open({.engine = engine->get()});
  if (!store.ok()) return store.status().ToString();
  const auto all = (*store)->view()->Range({.keys = kv::PrefixRange("")});
  if (!all.ok()) return all.status().ToString();
  std::vector<kv::KeyValue> model;
  for (const std::string& key : log_.revision_history().Keys()) {
    const kv::Event* const last = log_.revision_history().LastOf(key, revision);
    if (last != nullptr && last->kind == kv::EventKind::kPut) model.push_back(last->kv);
  }
  return all->kvs == model ? "" : "the restored keys differ from those of the log";
}

}  // namespace keel::nodesim
