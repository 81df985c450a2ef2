#include "tests/sim/node/archive_judge.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace keel::nodesim {

namespace {

using restore::Target;

constexpr uint64_t kRestoresMeanwhile = 2;
constexpr uint64_t kRestoresAtEnd = 6;

std::string Name(Index index) { return "index " + std::to_string(index.value()); }

std::string Name(const Target& target) {
  if (target.kind == Target::Kind::kLatest) return "the latest";
  return target.kind == Target::Kind::kTime ? "time " + std::to_string(target.time_ms)
                                            : "revision " + std::to_string(target.revision.value());
}

std::string Describe(const backup::Catalogue& catalogue) {
  return "well, with bases=" + std::to_string(catalogue.RecentBases().size()) +
         " daily_bases=" + std::to_string(catalogue.DailyBases().size()) +
         " runs=" + std::to_string(catalogue.runs.size()) +
         " segments=" + std::to_string(catalogue.CountSegments()) +
         " gaps=" + std::to_string(catalogue.Gaps().size());
}

Index EndOf(const backup::Catalogue& catalogue) {
  return catalogue.bases.empty() ? Index() : catalogue.EndAfter(catalogue.bases.back()).index;
}

}  // namespace

ArchiveJudge::CrashedArchive::CrashedArchive(const simfs::Image& its_image)
    : image(its_image),
      files(image),
      store({.files = &files, .directory = std::string(SharedArchive::kMount)}) {}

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
  if (const std::string& path = options_.shared_archive->changed_object(); !path.empty()) {
    why = path + " was written twice with different bytes";
  }
  if (why.empty()) why = CheckPromises(&crashed_archive);
  const backup::Catalogue& catalogue = crashed_archive.archive.catalogue();
  for (uint64_t i = 0; i < restores && why.empty() && !catalogue.bases.empty(); ++i) {
    why = HoldRestore(&crashed_archive);
  }
  options_.log("archive checked after " + loss.ToString() + ": " +
               (why.empty() ? Describe(catalogue) : why));
  if (!why.empty()) Report("after a loss of power (" + loss.ToString() + "): " + why);
  return EndOf(catalogue);
}

std::string ArchiveJudge::Survey(CrashedArchive* crashed_archive) {
  auto opened = backup::OpenArchive(
      &crashed_archive->store,
      {.keys = backup::Keys::OfKeyFile(options_.shared_archive->profile().key)});
  if (!opened.ok())
    return opened.status().code() == Code::kNotFound ? "" : opened.status().ToString();
  const backup::Archive& archive = crashed_archive->archive = *std::move(opened);
  if (!archive.why_outdated.empty()) return archive.why_outdated;
  if (!archive.warnings.empty()) return archive.warnings.front();
  if (archive.catalogue().CountLost() > 0) return "the leader has reported a loss";
  const auto verified = backup::VerifyArchive(archive);
  if (!verified.ok()) return verified.status().ToString();
  if (!verified->problems.empty()) return verified->problems.front();
  for (const backup::Base& base : archive.catalogue().bases) {
    if (base.at.index > log_.last() || log_.At(base.at.index).time_ms != base.at.time_ms ||
        log_.At(base.at.index).revision != base.at.revision) {
      return base.id().Path() + " does not match the committed log";
    }
  }
  return CheckEntries(archive);
}

// Checks that each run holds the committed entries exactly once and unchanged.
std::string ArchiveJudge::CheckEntries(const backup::Archive& archive) {
  for (const backup::Run& run : archive.catalogue().runs) {
    backup::ArchiveReader reader(archive, {&run, 1});
    for (Index at = run.begin.index; at < run.end.index;) {
      const auto entries = reader.Next();
      if (!entries.ok()) return entries.status().ToString();
      if (entries->empty()) return "a run ends before " + Name(run.end.index);
      for (const backup::ArchivedEntry& archived : *entries) {
        at = at.Next();
        if (at > log_.last()) return Name(at) + " is archived, but was never committed";
        const raft::Entry& entry = log_.Entry(at);
        const bool is_same = archived.kind == static_cast<uint8_t>(entry.kind) &&
                             archived.term == entry.term &&
                             archived.payload == entry.payload.view();
        if (!is_same) return Name(at) + " differs between the archive and the committed log";
        if (archived.time_ms != log_.At(at).time_ms)
          return Name(at) + " has another time in the archive";
      }
    }
  }
  return "";
}

std::string ArchiveJudge::CheckPromises(CrashedArchive* crashed_archive) {
  SharedArchive& shared_archive = *options_.shared_archive;
  const kv::ArchiveRecord& record = shared_archive.record();
  const backup::Archive recorded{
      .folder = backup::FolderOfCluster(crashed_archive->store, SharedArchive::kCluster),
      .keys = backup::Keys::OfKeyFile(shared_archive.profile().key),
      .manifest = {.catalogue = backup::DecodeCatalogue(record).value()}};
  const backup::Catalogue& catalogue = recorded.catalogue();
  const auto verified = backup::VerifyArchive(recorded);
  if (!verified.ok()) return verified.status().ToString();
  if (!verified->problems.empty()) return "the cluster has recorded " + verified->problems.front();
  if (catalogue.BaseOfEnd() != nullptr && record.through > catalogue.runs.back().end.index)
    return "members may delete their log up to " + Name(record.through) + ", which is not archived";
  for (const backup::Base& base : catalogue.RecentBases()) {
    const Index end = catalogue.EndAfter(base).index;
    if (std::exchange(reach_[base.id()], end) > end)
      return "the catalogue has dropped entries after " + base.id().Path();
  }
  const Index end = EndOf(crashed_archive->archive.catalogue());
  if (end >= shared_archive.shipped()) return "";
  return "a leader has reported " + Name(shared_archive.shipped()) +
         " as restorable, but a reader gets only to " + Name(end);
}

Target ArchiveJudge::PickTarget(const backup::Catalogue& catalogue) {
  // tests/unit/kv/index/log_time_test.cc checks which times a jump leaves usable.
  const bool is_by_time = prng_.OneIn(2) && !log_.HasTimeJumped();
  const std::span<const backup::Base> daily = catalogue.DailyBases();
  if (!daily.empty() && prng_.OneIn(3)) {
    const backup::BasePosition& at = daily[prng_.Below(daily.size())].at;
    return {.kind = is_by_time ? Target::Kind::kTime : Target::Kind::kRevision,
            .time_ms = at.time_ms,
            .revision = at.revision};
  }
  if (prng_.OneIn(6)) return {};
  const Index at(prng_.Between(1, log_.last().value()));
  const CommittedLog::LogPoint& point = log_.At(at);
  if (!is_by_time) return {.kind = Target::Kind::kRevision, .revision = point.revision};
  // Pick the millisecond before a commit, the one of the commit, or the one after it.
  const uint64_t time_ms = point.time_ms + prng_.Below(3);
  return {.kind = Target::Kind::kTime, .time_ms = time_ms - std::min<uint64_t>(time_ms, 1)};
}

const backup::Base* ArchiveJudge::BaseFor(const backup::Catalogue& catalogue,
                                          const Target& target) {
  const bool is_time = target.kind == Target::Kind::kTime;
  const backup::Base* found = nullptr;
  for (const backup::Base& base : catalogue.RecentBases()) {
    const bool is_before =
        target.kind == Target::Kind::kLatest ||
        (is_time ? base.at.time_ms <= target.time_ms : base.at.revision <= target.revision);
    if (is_before) found = &base;
  }
  for (const backup::Base& base : catalogue.DailyBases()) {
    const bool is_at =
        is_time ? base.at.time_ms == target.time_ms : base.at.revision == target.revision;
    if (found == nullptr && is_at) found = &base;
  }
  return found;
}

std::string ArchiveJudge::HoldRestore(CrashedArchive* crashed_archive) {
  const backup::Catalogue& catalogue = crashed_archive->archive.catalogue();
  const Target target = PickTarget(catalogue);
  const backup::Base* const base = BaseFor(catalogue, target);
  bool must = base != nullptr;
  Index reach = must ? catalogue.EndAfter(*base).index : Index();
  if (must && base->at.index >= catalogue.start) {
    const CommittedLog::LogPoint& end = log_.At(reach);
    if (target.kind == Target::Kind::kTime)
      must = end.time_ms > target.time_ms && log_.HasWriteBy(target.time_ms);
    if (target.kind == Target::Kind::kRevision) must = end.revision >= target.revision;
    // A restore that succeeds beyond the end claims that nothing has changed since.
    if (target.kind != Target::Kind::kLatest) reach = log_.last();
  }
  ++restores_;
  simfs::SimulatedFileSystem files;
  const auto state = restore::RestoreAndRead(crashed_archive->archive, target,
                                             {.files = &files,
                                              .clock = options_.clock,
                                              .data_dir = "/point",
                                              .version_max = node::kClusterVersionMax + 1});
  std::string why;
  if (state.ok()) {
    why = base == nullptr ? "the restore succeeded although no base is old enough"
                          : Compare({target, reach}, *state);
  } else if (must || state.status().code() != Code::kOutOfRange) {
    why = state.status().ToString();
  }
  return why.empty() ? "" : "restoring " + Name(target) + ": " + why;
}

std::string ArchiveJudge::Compare(const Wanted& wanted, const restore::RestoredState& state) {
  const Target& target = wanted.target;
  const backup::BasePosition& point = state.point.at;
  Index expected = wanted.end;
  if (target.kind != Target::Kind::kLatest) {
    const auto is_behind = [&](Index at) {
      return target.kind == Target::Kind::kTime ? log_.At(at).time_ms > target.time_ms
                                                : log_.At(at).revision > target.revision;
    };
    while (is_behind(expected)) expected = expected.Prev();
  }
  const Revision revision = log_.At(expected).revision;
  if (point.revision != revision || point.index > expected) {
    return "the restore gave revision " + std::to_string(point.revision.value()) + " and " +
           Name(point.index) + " instead of " + std::to_string(revision.value()) + " and " +
           Name(expected);
  }
  std::vector<kv::KeyValue> model;
  for (const std::string& key : log_.revision_history().Keys()) {
    const kv::Event* const last = log_.revision_history().LastOf(key, revision);
    if (last != nullptr && last->kind == kv::EventKind::kPut) model.push_back(last->kv);
  }
  return state.kvs == model ? "" : "the restored keys differ from those of the log";
}

}  // namespace keel::nodesim
