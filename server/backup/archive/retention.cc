#include "server/backup/archive/retention.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/mutant.h"

namespace keel::backup {

namespace {

constexpr uint64_t kDayMs = 86'400'000;

void MoveStart(const Retention& retention, const Rehearsals& rehearsals, Catalogue* catalogue) {
  for (const Base& base : catalogue->bases) {
    const bool is_old = retention.retention_ms != 0 &&
                        base.uptime_ms + retention.retention_ms <= catalogue->uptime_ms;
    // The runs after the newest base are bounded, because many of them make a base due.
    const auto first_run = std::ranges::lower_bound(catalogue->runs, catalogue->start, {},
                                                    [](const Run& run) { return run.begin.index; });
    if ((is_old && !rehearsals.IsUnreadable(base)) ||
        std::cmp_greater(catalogue->runs.end() - first_run, kRunsMax))
      catalogue->start = std::max(catalogue->start, base.at.index);
  }
}

// It counts days that have a base, and not the age, so a wrong clock cannot make it delete all.
void KeepDailyBases(const Retention& retention, const Rehearsals& rehearsals,
                    Catalogue* catalogue) {
  if (catalogue->RecentBases().empty()) return;
  const size_t days_max =
      retention.retention_ms == 0 ? kBasesMax / 2 : std::min(retention.daily_bases, kBasesMax / 2);
  std::set<uint64_t> days{catalogue->RecentBases().front().written_ms / kDayMs};
  // A lost base may come back, so it stays. But it takes the place of no other one.
  std::set<uint64_t> lost_days;
  for (size_t i = catalogue->DailyBases().size(); i-- > 0;) {
    const Base& base = catalogue->bases[i];
    const uint64_t day = base.written_ms / kDayMs;
    const bool is_lost = rehearsals.IsUnreadable(base);
    const bool is_too_old = days.size() + (is_lost ? lost_days.size() : 0) > days_max;
    if (is_too_old || days.contains(day) || !(is_lost ? lost_days : days).insert(day).second)
      catalogue->bases.erase(catalogue->bases.begin() + static_cast<ptrdiff_t>(i));
  }
}

// Drops the base whose absence leaves the shortest replay. If each base follows a gap, the oldest
// one goes.
void DropOneBase(const Rehearsals& rehearsals, Catalogue* catalogue) {
  const auto is_lost = [&](const auto& part) { return rehearsals.IsUnreadable(part); };
  std::vector<Base>& bases = catalogue->bases;
  size_t chosen = 0;
  uint64_t entries_min = UINT64_MAX;
  for (size_t i = catalogue->DailyBases().size() + 1; i + 1 < bases.size(); ++i) {
    const Stretch before = catalogue->StretchOf(bases[i - 1]);
    const bool is_reached =
        !is_lost(*before.base) && !before.runs.empty() &&
        before.runs.back().end.index == bases[i].at.index &&
        std::ranges::none_of(before.runs, is_lost) &&
        // A joined run would not have the id under which its damage is known.
        std::ranges::none_of(catalogue->StretchOf(bases[i]).runs,
                             [&](const Run& run) { return rehearsals.IsDamaged(run.id()); });
    const uint64_t entries = bases[i + 1].at.index - bases[i - 1].at.index;
    if (!is_reached || entries >= entries_min) continue;
    chosen = i;
    entries_min = entries;
  }
  bases.erase(bases.begin() + static_cast<ptrdiff_t>(chosen));
}

// Joins the runs of one timeline that no base separates, and drops those that nobody can use.
void TidyRuns(Catalogue* catalogue) {
  std::set<Index> bases;
  for (const Base& base : catalogue->RecentBases()) bases.insert(base.at.index);
  if (KEEL_MUTANT(kArchivePrunesNeeded) && bases.size() > 1) bases.erase(bases.begin());
  std::vector<Run> kept;
  for (const Run& run : catalogue->runs) {
    const bool is_current =
        &run == &catalogue->runs.back() && run.timeline == catalogue->timeline();
    const bool continues = !kept.empty() && kept.back().end.index == run.begin.index;
    const bool has_base = bases.contains(run.begin.index);
    if (continues && !has_base && kept.back().timeline == run.timeline) {
      Run& joined = kept.back();
      joined.segments += run.segments;
      joined.pieces = run.pieces;
      joined.end = run.end;
      joined.revision = run.revision;
      joined.size_bytes += run.size_bytes;
      joined.raw_bytes += run.raw_bytes;
      joined.is_lost = joined.is_lost || run.is_lost;
    } else if (is_current || (run.objects() > 0 && (continues || has_base))) {
      kept.push_back(run);
    }
  }
  catalogue->runs = std::move(kept);
}

std::set<uint64_t> TimelinesWithObjects(const Catalogue& catalogue) {
  std::set<uint64_t> ids;
  for (const Base& base : catalogue.bases) ids.insert(base.timeline);
  for (const Run& run : catalogue.runs) ids.insert(run.timeline);
  return ids;
}

// A check deletes only in timelines that it knows. So one that has just lost its last object counts
// as recent again.
void ForgetTimelines(const std::set<uint64_t>& had_objects, Catalogue* catalogue) {
  std::set<uint64_t> kept = TimelinesWithObjects(*catalogue);
  std::vector<Timeline>& timelines = catalogue->timelines;
  if (timelines.empty()) return;
  std::stable_partition(timelines.begin(), timelines.end() - 1, [&](const Timeline& one) {
    return kept.contains(one.id) || !had_objects.contains(one.id);
  });
  kept.insert(had_objects.begin(), had_objects.end());
  for (size_t i = 1; i <= std::min(timelines.size(), kTimelinesKept); ++i)
    kept.insert(timelines[timelines.size() - i].id);
  std::erase_if(timelines, [&kept](const Timeline& one) { return !kept.contains(one.id); });
}

}  // namespace

void Prune(const Retention& retention, Catalogue* catalogue, const Rehearsals& rehearsals) {
  const std::set<uint64_t> had_objects = TimelinesWithObjects(*catalogue);
  MoveStart(retention, rehearsals, catalogue);
  KeepDailyBases(retention, rehearsals, catalogue);
  while (catalogue->bases.size() > kBasesMax) DropOneBase(rehearsals, catalogue);
  TidyRuns(catalogue);
  ForgetTimelines(had_objects, catalogue);
}

}  // namespace keel::backup
