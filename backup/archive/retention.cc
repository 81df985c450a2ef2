#include "backup/archive/retention.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "backup/snapshot_reader.h"
#include "base/mutant.h"

namespace keel::backup {

namespace {

constexpr uint64_t kDayMs = 86'400'000;

// Returns the newest base that is old enough, unless that is the oldest one.
Result<std::optional<Index>> FindStart(const PruneOptions& options, const Catalogue& catalogue) {
  for (size_t i = catalogue.bases.size(); options.from_ms != 0 && i-- > 1;) {
    const BaseObject& base = catalogue.bases[i];
    const bool is_old = base.stamp.written_ms <= options.from_ms &&
                        (!options.checks_log_time || base.time_ms <= options.from_ms);
    if (!is_old || catalogue.bases.size() - i < options.bases_min) continue;
    if (base.index == catalogue.bases.front().index) break;
    // Skip a base that lies inside a late segment: the entries after it may be missing, and only
    // the older gap note explains why.
    const bool is_in_gap = std::ranges::any_of(catalogue.late, [&](const SegmentObject& late) {
      return late.first <= base.index && base.index < late.last;
    });
    if (is_in_gap) continue;
    const Status header = ReadFileHeader(options.store, base.name).status();
    if (header.code() == Code::kFailedPrecondition) return header.WithContext(base.name);
    // If this base is damaged, older bases are kept.
    if (header.ok() && (!options.is_intact || options.is_intact(base))) {
      return std::optional(base.index);
    }
  }
  return std::optional<Index>();
}

// It counts days that have a base, and not the age, so a wrong clock cannot make it delete all.
void AddSpareOldBases(const Catalogue& catalogue, size_t days_max, PrunePlan* plan) {
  if (catalogue.bases.empty()) return;
  std::set<uint64_t> days{catalogue.bases.front().stamp.written_ms / kDayMs};
  for (auto base = catalogue.old_bases.rbegin(); base != catalogue.old_bases.rend(); ++base) {
    const bool is_kept =
        days.size() <= days_max && days.insert(base->stamp.written_ms / kDayMs).second;
    if (!is_kept) plan->names.push_back(base->name);
  }
}

// Two leaders may have begun different hash chains, so only segments of one term replace each
// other.
void AddMergedSegments(std::vector<SegmentObject> segments, uint64_t before_ms, PrunePlan* plan) {
  std::ranges::sort(segments, [](const SegmentObject& a, const SegmentObject& b) {
    return std::tie(a.first, b.last, a.stamp) < std::tie(b.first, a.last, b.stamp);
  });
  std::map<Term, Index> covered_ends;
  for (const SegmentObject& segment : segments) {
    Index& end = covered_ends[segment.stamp.term];
    if (segment.last <= end ||
        (KEEL_MUTANT(kArchivePrunesUnmerged) && segment.first == end.Next())) {
      plan->names.push_back(segment.name);
    } else if (segment.stamp.written_ms < before_ms) {
      end = segment.last;
    }
  }
}

}  // namespace

Result<PrunePlan> PlanPrune(const PruneOptions& options, Catalogue catalogue) {
  PrunePlan plan;
  KEEL_ASSIGN_OR_RETURN(plan.start, FindStart(options, catalogue));
  if (plan.start.has_value()) catalogue.StartAt(*plan.start);
  AddSpareOldBases(catalogue, options.daily_bases, &plan);
  plan.names.insert(plan.names.end(), catalogue.obsolete_names.begin(),
                    catalogue.obsolete_names.end());
  AddMergedSegments(std::move(catalogue.segments), options.merged_before_ms, &plan);
  return plan;
}

Status Prune(ObjectStore* store, const PrunePlan& plan, const Stamp& stamp) {
  if (plan.names.empty() && !plan.start.has_value()) return {};
  // The old objects may go only because newer ones replace them, so make those durable first.
  KEEL_RETURN_IF_ERROR(store->Settle({}));
  if (plan.start.has_value()) KEEL_RETURN_IF_ERROR(store->Put(StartName(*plan.start, stamp), ""));
  return store->Remove(plan.names);
}

}  // namespace keel::backup
